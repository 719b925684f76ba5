//! A broker is started once with an empty directory, because the volume with its data is not
//! mounted.

use std::time::{Duration, Instant};

use quipu_end_to_end::kafka::Admin;

use super::{THREE, has, three, write, writes_nothing};

const TOPIC: &str = "orders";

/// How long the broker may take to join with the empty directory. It need not join.
const ON_EMPTY: Duration = Duration::from_secs(20);

#[test]
fn only_replica_leads_again_once_its_volume_is_mounted() {
    let (mut cluster, voters) = three(&[]);
    let all = cluster.bootstrap(&THREE);
    Admin::new(&all).create_placed(TOPIC, &[&[2]], &[]).expect("a new topic is created");
    cluster.in_sync(&THREE);
    write(&all, TOPIC, 0..10);
    cluster.stop(2);

    let empty = cluster.home(2).with_extension("not-mounted").to_string_lossy().into_owned();
    cluster.start(2, &["--voters", &voters, "--data-dir", &empty]);
    let started = Instant::now();
    while cluster.view(1).is_none_or(|view| view.brokers != THREE) && started.elapsed() < ON_EMPTY {
        std::thread::sleep(Duration::from_millis(100));
    }
    writes_nothing(&all, TOPIC);
    // The broker may have refused the directory and ended.
    match cluster.process(2).ended() {
        None => cluster.stop(2),
        Some(_) => cluster.process(2).end(),
    }

    cluster.start(2, &["--voters", &voters]);
    let view = cluster.in_sync(&THREE);
    assert_eq!(view.led_by(2, TOPIC), [0]);
    has(&all, TOPIC, 0..10);
    write(&all, TOPIC, 10..20);
    has(&all, TOPIC, 0..20);
    cluster.healthy(&THREE);
}
