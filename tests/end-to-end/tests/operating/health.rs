//! `cluster health` and `doctor` after brokers were killed: both report what is wrong and what to
//! do.

use std::time::{Duration, Instant};

use quipu_end_to_end::kafka::until;
use quipu_end_to_end::manual_cluster::{ManualCluster, Told};

use super::{THREE, done};

/// The timeout until the brokers notice that one is down and the commands report it.
const PATIENCE: Duration = Duration::from_secs(30);

/// Runs both commands, which must report a problem, and returns their output.
fn told(cluster: &ManualCluster, asked: &[i32]) -> [String; 2] {
    let health = cluster.quipu(asked, &["cluster", "health"]);
    assert_eq!(health.code, 3, "{health:?}");
    let doctor = cluster.quipu(asked, &["doctor"]);
    assert_eq!(doctor.code, 1, "{doctor:?}");
    [health.text, doctor.text]
}

/// Waits until the output of both commands contains all these words.
fn say(cluster: &ManualCluster, asked: &[i32], words: &[&str]) {
    let started = Instant::now();
    loop {
        let last = told(cluster, asked);
        if last.iter().all(|text| words.iter().all(|word| text.contains(word))) {
            // The addresses that the brokers advertise are correct, so `doctor` must not report
            // them.
            return assert!(!last[1].contains("sends clients to"), "{}", last[1]);
        }
        let [health, doctor] = last;
        assert!(started.elapsed() < PATIENCE, "not {words:?}, but\n{health}\n{doctor}");
        std::thread::sleep(Duration::from_millis(200));
    }
}

#[test]
fn health_and_doctor_report_dead_brokers_with_a_remedy() {
    let mut cluster = ManualCluster::new(3, &["default.replication.factor=3"]);
    let voters = cluster.start_voters(&THREE);
    for words in [&["topic", "create", "whole"][..], &["topic", "create", "alone", "-r", "1"]] {
        let made = cluster.quipu(&THREE, words);
        assert_eq!(made.code, 0, "{made:?}");
    }
    let moved = ["cluster", "reassign", "-t", "alone", "-p", "0", "--to", "3", "--wait"];
    let Told { code, text } = cluster.quipu(&THREE, &moved);
    assert_eq!(code, 0, "{text}");
    cluster.healthy(&THREE);
    let well = cluster.quipu(&THREE, &["doctor"]);
    assert_eq!(well.code, 0, "{well:?}");

    cluster.process(3).kill();
    say(
        &cluster,
        &[1, 2],
        &[
            "broker 3 (",
            ") is down: connection refused",
            "Start it",
            "alone-0",
            "Start its brokers 3",
        ],
    );

    cluster.process(2).kill();
    let lost = "the metadata quorum has no leader";
    say(
        &cluster,
        &[1],
        &[
            lost,
            "2 of the voters 1,2,3 must run; 2,3 do not answer: start them",
            "--recover-quorum",
        ],
    );

    for id in [2, 3] {
        cluster.start(id, &["--voters", &voters]);
    }
    cluster.healthy(&THREE);
}

#[test]
fn command_that_doctor_prints_puts_the_preferred_leaders_back() {
    let mut cluster = ManualCluster::new(3, &["default.replication.factor=3"]);
    let voters = cluster.start_voters(&THREE);
    done(&cluster, &["topic", "create", "orders", "--partitions", "3"]);

    cluster.stop(3);
    cluster.start(3, &["--voters", &voters]);
    cluster.in_sync(&THREE);

    let mut printed = None;
    until("doctor prints the command", PATIENCE, || {
        let advice = cluster.quipu(&THREE, &["doctor"]).text;
        let command = advice.lines().find(|line| line.trim().starts_with("quipu cluster elect"));
        printed = command.map(str::to_owned);
        printed.is_some()
    });

    // `done` adds `--bootstrap`, so the printed `-b` and its addresses are left out.
    let printed = printed.unwrap();
    let words = printed.split_whitespace().skip(1).take_while(|word| *word != "-b");
    let elected = done(&cluster, &Vec::from_iter(words));
    assert!(elected.contains("new leaders: orders-"), "{elected}");

    // An election that can lose records still needs its topics named.
    let unclean = cluster.quipu(&THREE, &["cluster", "elect", "--unclean"]);
    assert!(unclean.code == 2 && unclean.text.contains("--all"), "{unclean:?}");
}
