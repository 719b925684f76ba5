//! Voters that are lost for good. Commands remove and add voters, or the last survivor becomes the
//! only voter.

use std::fs;
use std::time::Duration;

use quipu_end_to_end::fleet::Fleet;
use quipu_end_to_end::kafka::Admin;

use crate::{THREE, has, three, write};

const TOPIC: &str = "orders";

#[test]
fn dead_voter_is_replaced() {
    let mut fleet = Fleet::new(4, &["min.insync.replicas=2"]);
    let (old, new) = (fleet.voters(&THREE), fleet.voters(&[1, 2, 4]));
    THREE.iter().for_each(|id| fleet.start(*id, &["--voters", &old]));
    fleet.in_sync(&THREE);
    fleet.elected_by(&THREE, &THREE);
    let two = fleet.bootstrap(&[1, 2]);
    Admin::new(&two).create_placed(TOPIC, &[&[1, 2]], &[]).expect("a new topic is created");
    write(&two, TOPIC, 0..10);
    fleet.process(3).kill();
    fleet.agree("broker 3 is gone", &[1, 2], |view| view.brokers == [1, 2]);

    fleet.stop(2);
    fleet.start(2, &["--voters", &new]);
    let status = fleet.refusal(2);
    let log = fleet.log(2);
    let is_refused = status.is_some_and(|status| !status.success());
    assert!(is_refused, "a list without voter 3 is accepted while it has its vote:\n{log}");
    fleet.start(2, &["--voters", &old]);
    fleet.in_sync(&[1, 2]);

    change(&fleet, "remove-voter", 3);
    fleet.elected_by(&[1, 2], &[1, 2]);
    for id in [1, 2] {
        fleet.stop(id);
        fleet.start(id, &["--voters", &new]);
        fleet.in_sync(&[1, 2]);
    }
    fleet.start(4, &["--voters", &new]);
    fleet.elected_by(&[1, 2, 4], &[1, 2, 4]);

    change(&fleet, "remove-voter", 4);
    fleet.elected_by(&[1, 2], &[1, 2, 4]);
    std::thread::sleep(Duration::from_secs(3));
    assert_eq!(fleet.electorate(&[1, 2, 4]), [1, 2], "a removed voter has its vote back unasked");
    change(&fleet, "add-voter", 4);
    fleet.elected_by(&[1, 2, 4], &[1, 2, 4]);
    has(&two, TOPIC, 0..10);
    fleet.healthy(&[1, 2, 4]);
}

fn change(fleet: &Fleet, what: &str, id: i32) {
    let told = fleet.quipu(&[1, 2], &["cluster", what, &id.to_string()]);
    assert_eq!(told.code, 0, "{told:?}");
}

#[test]
fn last_voter_recovers_the_quorum_with_all_records() {
    let (mut fleet, voters) = three(&["default.replication.factor=3"]);
    let flags = ["--voters", voters.as_str()];
    for topic in [TOPIC, "payments"] {
        let made = fleet.quipu(&THREE, &["topic", "create", topic]);
        assert_eq!(made.code, 0, "{made:?}");
        write(&fleet.bootstrap(&THREE), topic, 0..100);
    }
    fleet.in_sync(&THREE);
    for id in [1, 2] {
        fleet.process(id).kill();
        fs::remove_dir_all(fleet.home(id)).expect("a data directory can be removed");
    }
    fleet.stop(3);

    fleet.start(3, &["--voters", &voters, "--recover-quorum"]);
    fleet.agree("the survivor answers alone", &[3], |view| view.brokers == [3]);
    fleet.elected_by(&[3], &[3]);
    let third = fleet.bootstrap(&[3]);
    for topic in [TOPIC, "payments"] {
        has(&third, topic, 0..100);
        write(&third, topic, 100..110);
    }
    [1, 2].iter().for_each(|id| fleet.start(*id, &flags));
    fleet.elected_by(&THREE, &THREE);
    fleet.in_sync(&THREE);
    fleet.stop(3);
    fleet.start(3, &flags);
    fleet.in_sync(&THREE);
    for topic in [TOPIC, "payments"] {
        has(&fleet.bootstrap(&THREE), topic, 0..110);
    }
    fleet.healthy(&THREE);
}
