//! A broker is started once with an empty directory, because the volume with its data is not
//! mounted.

use std::time::{Duration, Instant};

use quipu_end_to_end::kafka::Admin;

use crate::{THREE, has, three, write, writes_nothing};

const TOPIC: &str = "orders";

/// How long the broker may take to join with the empty directory. It need not join.
const ON_EMPTY: Duration = Duration::from_secs(20);

#[test]
fn only_replica_leads_again_once_its_volume_is_mounted() {
    let (mut fleet, voters) = three(&[]);
    let all = fleet.bootstrap(&THREE);
    Admin::new(&all).create_placed(TOPIC, &[&[2]], &[]).expect("a new topic is created");
    fleet.in_sync(&THREE);
    write(&all, TOPIC, 0..10);
    fleet.stop(2);

    let empty = fleet.home(2).with_extension("not-mounted").to_string_lossy().into_owned();
    fleet.start(2, &["--voters", &voters, "--data-dir", &empty]);
    let started = Instant::now();
    while fleet.view(1).is_none_or(|view| view.brokers != THREE) && started.elapsed() < ON_EMPTY {
        std::thread::sleep(Duration::from_millis(100));
    }
    writes_nothing(&all, TOPIC);
    // The broker may have refused the directory and ended.
    match fleet.process(2).ended() {
        None => fleet.stop(2),
        Some(_) => fleet.process(2).end(),
    }

    fleet.start(2, &["--voters", &voters]);
    let view = fleet.in_sync(&THREE);
    assert_eq!(view.led_by(2, TOPIC), [0]);
    has(&all, TOPIC, 0..10);
    write(&all, TOPIC, 10..20);
    has(&all, TOPIC, 0..20);
    fleet.healthy(&THREE);
}
