//! Voters that are lost for good. Commands remove and add voters, or the last survivor becomes the
//! only voter.

use std::fs;
use std::time::Duration;

use quipu_end_to_end::kafka::Admin;
use quipu_end_to_end::manual_cluster::ManualCluster;

use super::{SHORT_RECOVERY, THREE, create, has, three, write};

const TOPIC: &str = "orders";

#[test]
fn dead_voter_is_replaced() {
    let mut cluster = ManualCluster::new(4, &["min.insync.replicas=2"]);
    let old = cluster.voters(&THREE);
    let new = cluster.voters(&[1, 2, 4]);
    THREE.iter().for_each(|id| cluster.start(*id, &["--voters", &old]));
    cluster.in_sync(&THREE);
    cluster.elected_by(&THREE, &THREE);
    let two = cluster.bootstrap(&[1, 2]);
    Admin::new(&two).create_placed(TOPIC, &[&[1, 2]], &[]).expect("a new topic is created");
    write(&two, TOPIC, 0..10);
    cluster.process(3).kill();
    cluster.agree("broker 3 is gone", &[1, 2], |view| view.brokers == [1, 2]);

    cluster.stop(2);
    cluster.start(2, &["--voters", &new]);
    let status = cluster.refusal(2);
    let log = cluster.log(2);
    let is_refused = status.is_some_and(|status| !status.success());
    assert!(is_refused, "a list without voter 3 is accepted while it has its vote:\n{log}");
    cluster.start(2, &["--voters", &old]);
    cluster.in_sync(&[1, 2]);

    change(&cluster, "remove-voter", 3);
    cluster.elected_by(&[1, 2], &[1, 2]);
    for id in [1, 2] {
        cluster.stop(id);
        cluster.start(id, &["--voters", &new]);
        cluster.in_sync(&[1, 2]);
    }
    cluster.start(4, &["--voters", &new]);
    cluster.elected_by(&[1, 2, 4], &[1, 2, 4]);

    change(&cluster, "remove-voter", 4);
    cluster.elected_by(&[1, 2], &[1, 2, 4]);
    std::thread::sleep(Duration::from_secs(3));
    assert_eq!(cluster.electorate(&[1, 2, 4]), [1, 2], "a removed voter has its vote back unasked");
    change(&cluster, "add-voter", 4);
    cluster.elected_by(&[1, 2, 4], &[1, 2, 4]);
    has(&two, TOPIC, 0..10);
    cluster.healthy(&[1, 2, 4]);
}

#[test]
fn running_voter_is_not_removed_beside_a_dead_one() {
    let (mut cluster, _) = three(&["broker.session.timeout.ms=3000"]);
    cluster.process(3).kill();
    cluster.agree("broker 3 is gone", &[1, 2], |view| view.brokers == [1, 2]);

    let refused = cluster.quipu(&[1, 2], &["cluster", "remove-voter", "2"]);
    assert!(refused.code == 1 && refused.text.contains("would lose its majority"), "{refused:?}");

    cluster.elected_by(&THREE, &[1, 2]);
    create(&cluster, TOPIC, &[1, 2]);
}

fn change(cluster: &ManualCluster, what: &str, id: i32) {
    let told = cluster.quipu(&[1, 2], &["cluster", what, &id.to_string()]);
    assert_eq!(told.code, 0, "{told:?}");
}

#[test]
fn last_voter_recovers_the_quorum_with_all_records() {
    let (mut cluster, voters) = three(&["default.replication.factor=3", SHORT_RECOVERY]);
    let flags = ["--voters", voters.as_str()];
    for topic in [TOPIC, "payments"] {
        let made = cluster.quipu(&THREE, &["topic", "create", topic]);
        assert_eq!(made.code, 0, "{made:?}");
        write(&cluster.bootstrap(&THREE), topic, 0..100);
    }
    cluster.in_sync(&THREE);
    for id in [1, 2] {
        cluster.process(id).kill();
        fs::remove_dir_all(cluster.home(id)).expect("a data directory can be removed");
    }
    cluster.stop(3);

    cluster.start(3, &["--voters", &voters, "--recover-quorum"]);
    cluster.agree("the survivor answers alone", &[3], |view| view.brokers == [3]);
    cluster.elected_by(&[3], &[3]);
    let third = cluster.bootstrap(&[3]);
    for topic in [TOPIC, "payments"] {
        has(&third, topic, 0..100);
    }
    [1, 2].iter().for_each(|id| cluster.start(*id, &flags));
    cluster.elected_by(&THREE, &THREE);
    cluster.in_sync(&THREE);
    for topic in [TOPIC, "payments"] {
        write(&third, topic, 100..110);
    }
    cluster.stop(3);
    cluster.start(3, &flags);
    cluster.in_sync(&THREE);
    for topic in [TOPIC, "payments"] {
        has(&cluster.bootstrap(&THREE), topic, 0..110);
    }
    cluster.healthy(&THREE);
}
