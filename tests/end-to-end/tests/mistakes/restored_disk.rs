//! One broker returns on a copy that was taken while it ran, and forms a majority with a broker
//! that lacks the same records.

use std::fs;

use quipu_end_to_end::manual_cluster::{ManualCluster, copy_over};

use super::damaged_tail::TOPIC;
use super::forgetful_disks::health_says;
use super::{THREE, create, has, three, write, writes_nothing};

#[test]
fn copied_directory_waits_for_the_intact_broker() {
    assert_waits_for_broker_1(&mut killed_and_restored(), &[]);
}

#[test]
fn declared_snapshot_waits_for_the_intact_broker() {
    let mut cluster = killed_and_restored();

    // Without this file, a copy counts as an original, as a snapshot of a volume does.
    fs::remove_file(cluster.home(2).join("origin")).expect("the file can be removed");

    assert_waits_for_broker_1(&mut cluster, &["--restored"]);
}

/// Returns three killed brokers. Broker 1 has 30 records, and the two others have 10.
fn killed_and_restored() -> ManualCluster {
    let (mut cluster, _) = three(&[
        "min.insync.replicas=2",
        "broker.session.timeout.ms=3000",
        "quipu.voter.crash.wait.ms=0",
        "quipu.replica.crash.wait.ms=0",
    ]);
    create(&cluster, TOPIC, &THREE);
    write(&cluster.bootstrap(&THREE), TOPIC, 0..10);
    cluster.in_sync(&THREE);

    let copy = cluster.home(2).with_extension("copy");
    cluster.process(2).pause();
    cluster.process(3).kill();
    copy_over(&cluster.home(2), &copy);
    cluster.process(2).resume();
    write(&cluster.bootstrap(&[1, 2]), TOPIC, 10..30);

    [1, 2].iter().for_each(|id| cluster.process(*id).kill());
    fs::remove_dir_all(cluster.home(2)).expect("a data directory can be removed");
    fs::rename(copy, cluster.home(2)).expect("a copy can be moved");
    cluster
}

fn assert_waits_for_broker_1(cluster: &mut ManualCluster, flags_of_copy: &[&str]) {
    let voters = cluster.voters(&THREE);
    let flags = ["--voters", voters.as_str()];

    cluster.start(2, &[&flags, flags_of_copy].concat());
    cluster.start(3, &flags);
    writes_nothing(&cluster.bootstrap(&[2, 3]), TOPIC);
    health_says(cluster, &[2, 3], "these voters: 1. Start them");

    cluster.start(1, &flags);
    cluster.in_sync(&THREE);
    write(&cluster.bootstrap(&THREE), TOPIC, 30..40);
    has(&cluster.bootstrap(&THREE), TOPIC, 0..40);
}
