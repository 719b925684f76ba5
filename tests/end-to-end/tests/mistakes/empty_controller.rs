//! The only voter comes back with an empty data directory while the other brokers run.

use std::fs;

use super::{THREE, has, write, writes_nothing};
use quipu_end_to_end::manual_cluster::ManualCluster;

#[test]
fn only_voter_without_its_data_needs_new_cluster() {
    let mut cluster = ManualCluster::new(3, &["offsets.topic.num.partitions=3"]);
    let voters = cluster.voters(&[1]);
    THREE.iter().for_each(|id| cluster.start(*id, &["--voters", &voters]));
    cluster.in_sync(&THREE);
    let made = cluster.quipu(&THREE, &["topic", "create", "orders", "--replication-factor", "3"]);
    assert_eq!(made.code, 0, "{made:?}");
    write(&cluster.bootstrap(&THREE), "orders", 0..10);
    cluster.process(1).kill();
    fs::remove_dir_all(cluster.home(1)).expect("a data directory can be removed");

    cluster.start(1, &["--voters", &voters]);
    let first = cluster.bootstrap(&[1]);
    let made = cluster.quipu(&[1], &["topic", "create", "second", "--timeout", "15"]);
    assert_ne!(made.code, 0, "broker 1 created a topic in a second cluster: {made:?}");
    writes_nothing(&first, "second");
    writes_nothing(&first, "orders");
    let log = cluster.log(1);
    assert!(log.contains("--new-cluster"), "its log does not say what to do:\n{log}");
    cluster.process(1).end();

    cluster.start(1, &["--voters", &voters, "--new-cluster"]);
    cluster.agree("broker 1 has formed a new cluster", &[1], |view| view.brokers.contains(&1));
    let made = cluster.quipu(&[1], &["topic", "create", "second", "--replication-factor", "1"]);
    assert_eq!(made.code, 0, "{made:?}");
    write(&first, "second", 0..10);
    has(&first, "second", 0..10);
}
