//! The only voter comes back with an empty data directory while the other brokers run.

use std::fs;

use crate::{THREE, has, write, writes_nothing};
use quipu_end_to_end::fleet::Fleet;

#[test]
fn only_voter_without_its_data_needs_new_cluster() {
    let mut fleet = Fleet::new(3, &["offsets.topic.num.partitions=3"]);
    let voters = fleet.voters(&[1]);
    THREE.iter().for_each(|id| fleet.start(*id, &["--voters", &voters]));
    fleet.in_sync(&THREE);
    let made = fleet.quipu(&THREE, &["topic", "create", "orders", "--replication-factor", "3"]);
    assert_eq!(made.code, 0, "{made:?}");
    write(&fleet.bootstrap(&THREE), "orders", 0..10);
    fleet.process(1).kill();
    fs::remove_dir_all(fleet.home(1)).expect("a data directory can be removed");

    fleet.start(1, &["--voters", &voters]);
    let first = fleet.bootstrap(&[1]);
    let made = fleet.quipu(&[1], &["topic", "create", "second", "--timeout", "15"]);
    assert_ne!(made.code, 0, "broker 1 created a topic in a second cluster: {made:?}");
    writes_nothing(&first, "second");
    writes_nothing(&first, "orders");
    let log = fleet.log(1);
    assert!(log.contains("--new-cluster"), "its log does not say what to do:\n{log}");
    fleet.process(1).end();

    fleet.start(1, &["--voters", &voters, "--new-cluster"]);
    fleet.agree("broker 1 has formed a new cluster", &[1], |view| view.brokers.contains(&1));
    let made = fleet.quipu(&[1], &["topic", "create", "second", "--replication-factor", "1"]);
    assert_eq!(made.code, 0, "{made:?}");
    write(&first, "second", 0..10);
    has(&first, "second", 0..10);
}
