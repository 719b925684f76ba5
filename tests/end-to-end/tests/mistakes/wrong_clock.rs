//! The clock of a broker is ten days ahead, and records are kept for an hour.

use std::io::{Write, stderr};
use std::process::Command;
use std::time::Duration;

use quipu_end_to_end::kafka::Admin;

use super::{THREE, create, has, single, three, write};

const CONFIGS: [&str; 5] = [
    "log.retention.ms=3600000",
    "log.retention.check.interval.ms=500",
    "log.roll.ms=500",
    "log.segment.bytes=1048576",
    "leader.imbalance.check.interval.seconds=1",
];

/// How long the broker runs with the wrong clock: long enough for many retention checks.
const LONG: Duration = Duration::from_secs(10);

#[test]
fn broker_with_a_wrong_clock_deletes_nothing_and_leads_nothing() {
    let Some(ahead) = clock_ahead() else { return };
    let (mut cluster, voters) = three(&CONFIGS);
    let all = cluster.bootstrap(&THREE);
    let admin = Admin::new(&all);
    for (topic, on) in [("shared", &[2, 1, 3][..]), ("alone", &[2])] {
        admin.create_placed(topic, &[on], &[]).expect("a new topic is created");
        for first in [0, 50] {
            write(&all, topic, first..first + 50);
            std::thread::sleep(Duration::from_secs(1));
        }
    }
    cluster.in_sync(&THREE);

    cluster.stop(2);
    cluster.start_in(2, &["--voters", &voters], &ahead);
    cluster.agree("broker 2 is back", &[1, 3], |view| view.brokers == THREE);
    std::thread::sleep(LONG);
    has(&all, "shared", 0..100);
    has(&all, "alone", 0..100);
    cluster.agree("others lead what they can", &[1, 3], |view| view.led_by(2, "shared").is_empty());
    let health = cluster.quipu(&[1, 3], &["cluster", "health"]).text;
    assert!(health.contains("clock"), "health does not name the clock:\n{health}");

    cluster.stop(2);
    cluster.start(2, &["--voters", &voters]);
    cluster.in_sync(&THREE);
    has(&all, "shared", 0..100);
    has(&all, "alone", 0..100);
    cluster.healthy(&THREE);
}

#[test]
fn single_broker_that_starts_with_a_wrong_clock_deletes_nothing() {
    let Some(ahead) = clock_ahead() else { return };
    let mut cluster = single(&CONFIGS);
    let bootstrap = cluster.bootstrap(&[1]);
    create(&cluster, "orders", &[1]);
    write(&bootstrap, "orders", 0..50);

    // The second start must remember the step.
    for _ in 0..2 {
        cluster.stop(1);
        cluster.start_in(1, &[], &ahead);
        cluster.in_sync(&[1]);
        std::thread::sleep(Duration::from_secs(2));
        has(&bootstrap, "orders", 0..50);
    }
}

/// Returns the environment of a process whose clock is ahead, or `None` if the test must be skipped.
fn clock_ahead() -> Option<[(String, String); 4]> {
    let Some(library) = library() else {
        assert!(
            std::env::var_os("CI").is_none(),
            "faketime is missing; install Debian's package faketime"
        );

        // The test runner would hide the output of `eprintln!`, because the test passes.
        writeln!(stderr(), "SKIPPED wrong_clock: install Debian's package faketime")
            .expect("standard error can be written");
        return None;
    };

    let ahead = [
        ("LD_PRELOAD", library.as_str()),
        ("FAKETIME", "+10d"),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
        ("NO_FAKE_STAT", "1"),
    ];
    Some(ahead.map(|(name, value)| (name.to_string(), value.to_string())))
}

/// Returns the library that changes the clock of processes with threads, or `None` if `faketime` is
/// not installed.
fn library() -> Option<String> {
    let asked = Command::new("faketime")
        .args(["-m", "-f", "+10d", "printenv", "LD_PRELOAD"])
        .output()
        .ok()?;
    asked.status.success().then(|| String::from_utf8_lossy(&asked.stdout).trim().to_string())
}
