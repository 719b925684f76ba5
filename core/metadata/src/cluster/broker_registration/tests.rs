//! Which brokers may register, and what happens to their partitions.

use quipu_protocol::ids::LeaderEpoch;

use super::*;
use crate::cluster::broker_settings::BrokerSettings;
use crate::cluster::records::ConfigOwner;
use crate::cluster::tests::{Stage, code, ids, parts, request};

#[test]
fn second_broker_with_same_id_is_refused_during_session() {
    let mut stage = Stage::new(&[1, 2]);
    assert_eq!(stage.register(request(1, 2, 9)), ErrorCode::DUPLICATE_BROKER_REGISTRATION);
    stage.now = Instant(0).after_ms(9000);
    assert_eq!(stage.register(request(1, 2, 9)), ErrorCode::NONE);
    let now = &stage.image.brokers()[&BrokerId(1)];
    assert_eq!((now.incarnation, now.directory, now.fenced), (2, Some([9; 16]), true));
}

#[test]
fn restarted_broker_replaces_its_previous_run() {
    let mut stage = Stage::new(&[1, 2]);
    stage.topic("alone", &[&[1]], &[]);
    stage.topic("both", &[&[1, 2]], &[]);
    assert_eq!(stage.register(request(1, 2, 1)), ErrorCode::NONE);
    assert_eq!(parts(stage.state("alone", 0)), (None, vec![], vec![1]));
    assert_eq!(parts(stage.state("both", 0)), (Some(2), vec![2], vec![]));
    stage.beat(1, 2);
    assert_eq!(parts(stage.state("alone", 0)), (Some(1), vec![1], vec![]));
    assert_eq!(stage.state("alone", 0).leader_epoch, LeaderEpoch(2));
    assert_eq!(
        parts(stage.state("both", 0)),
        (Some(2), vec![2], vec![]),
        "it has to catch up first"
    );
}

#[test]
fn repeated_registration_changes_nothing() {
    let mut stage = Stage::new(&[1]);
    let before = stage.log.len();
    assert_eq!(stage.register(request(1, 1, 1)), ErrorCode::NONE);
    assert_eq!(stage.log.len(), before);
}

#[test]
fn wiped_broker_leaves_isr_and_elr() {
    let mut stage = Stage::new(&[1, 2, 3]);
    stage.topic("t", &[&[1, 2], &[2, 1], &[1, 3]], &[("min.insync.replicas", "2")]);
    stage.fence(1);
    assert_eq!(parts(stage.state("t", 0)), (Some(2), vec![2], vec![1]));
    assert_eq!(stage.register(request(1, 2, 9)), ErrorCode::DUPLICATE_BROKER_REGISTRATION);
    stage.now = Instant(0).after_ms(9000);
    assert_eq!(stage.register(request(1, 2, 9)), ErrorCode::NONE);
    for (partition, left) in [(0, 2), (1, 2), (2, 3)] {
        assert_eq!(parts(stage.state("t", partition)), (Some(left), vec![left], vec![]));
    }
}

#[test]
fn wiped_last_replica_is_not_elected() {
    let mut stage = Stage::new(&[1]);
    stage.topic("t", &[&[1]], &[]);
    stage.now = Instant(0).after_ms(9000);
    assert_eq!(stage.register(request(1, 2, 9)), ErrorCode::NONE);
    stage.beat(1, 2);
    assert_eq!(parts(stage.state("t", 0)), (None, vec![], vec![]));
}

#[test]
fn unclean_shutdown_leaves_elr_but_last_leader_returns() {
    let mut stage = Stage::new(&[1, 2]);
    stage.topic("alone", &[&[1]], &[]);
    stage.topic("both", &[&[1, 2]], &[("min.insync.replicas", "2")]);
    let lossy = RegistrationRequest { lost_tail: true, ..request(1, 2, 1) };
    assert_eq!(stage.register(lossy), ErrorCode::NONE);
    assert_eq!(parts(stage.state("both", 0)), (Some(2), vec![2], vec![]));
    assert_eq!(stage.state("alone", 0).last_known_elr, ids(&[1]));
    stage.beat(1, 2);
    assert_eq!(parts(stage.state("alone", 0)), (Some(1), vec![1], vec![]));
}

#[test]
fn invalid_registrations_are_refused() {
    let mut stage = Stage::new(&[1]);
    assert_eq!(stage.register(request(2, 1, 1)), ErrorCode::DUPLICATE_BROKER_REGISTRATION);
    let mut twice = request(2, 1, 2);
    twice.endpoints.push(twice.endpoints[0].clone());
    assert_eq!(stage.register(twice), ErrorCode::INVALID_REGISTRATION);
    stage.fold([MetadataRecord::QuorumFormed {
        cluster_id: "d".into(),
        voters: [(BrokerId(1), [1; 16])].into(),
    }]);
    assert_eq!(stage.register(request(2, 1, 2)), ErrorCode::INCONSISTENT_CLUSTER_ID);
    assert_eq!(
        stage.register(RegistrationRequest { cluster_id: "d".into(), ..request(2, 1, 2) }),
        ErrorCode::NONE
    );
}

#[test]
fn single_broker_keeps_its_partitions_when_it_registers() {
    let mut stage = Stage::new(&[]);
    stage.fold([MetadataRecord::BrokerStarted { broker: BrokerId(1), incarnation: 7 }]);
    stage.topic("t", &[&[1]], &[]);
    assert_eq!(stage.register(request(1, 8, 1)), ErrorCode::NONE);
    stage.beat(1, 8);
    assert_eq!(parts(stage.state("t", 0)), (Some(1), vec![1], vec![]));
}

#[test]
fn unregistered_broker_leaves_all_partitions() {
    let mut stage = Stage::new(&[1, 2]);
    stage.topic("t", &[&[1, 2]], &[("min.insync.replicas", "2")]);
    assert_eq!(code(unregister(&stage.view(), BrokerId(3))), ErrorCode::BROKER_ID_NOT_REGISTERED);
    stage.fence(1);
    assert_eq!(parts(stage.state("t", 0)), (Some(2), vec![2], vec![1]));
    let records = unregister(&stage.view(), BrokerId(1)).unwrap();
    stage.fold(records);
    assert_eq!(parts(stage.state("t", 0)), (Some(2), vec![2], vec![]));
    assert!(!stage.image.brokers().contains_key(&BrokerId(1)));
}

#[test]
fn running_broker_with_only_copy_is_not_unregistered() {
    let mut stage = Stage::new(&[1, 2]);
    stage.topic("t", &[&[1, 2]], &[]);
    stage.topic("alone", &[&[2]], &[]);
    let told = unregister(&stage.view(), BrokerId(2)).expect_err("it alone has a topic");
    assert_eq!(told.0, ErrorCode::INVALID_REQUEST);
    assert!(told.1.contains("alone-0"), "{}", told.1);
    let records = unregister(&stage.view(), BrokerId(1)).unwrap();
    stage.fold(records);
    assert_eq!(parts(stage.state("t", 0)), (Some(2), vec![2], vec![]));
    assert!(!stage.image.brokers().contains_key(&BrokerId(1)));
    let told = unregister(&stage.view(), BrokerId(2)).expect_err("nobody else is left");
    assert_eq!(told.0, ErrorCode::INVALID_REQUEST);
}

#[test]
fn stopped_broker_with_only_copy_is_not_unregistered() {
    let mut stage = Stage::new(&[1, 2]);
    stage.topic("alone", &[&[2]], &[]);
    stage.fence(2);

    let (code, why) = unregister(&stage.view(), BrokerId(2)).expect_err("it alone has a topic");
    assert_eq!(code, ErrorCode::INVALID_REQUEST);
    assert!(why.contains("alone-0") && why.contains("elect --unclean"), "{why}");
}

#[test]
fn copy_at_another_address_does_not_replace_its_running_original() {
    let mut stage = Stage::new(&[1, 2]);
    let peer = PeerAddress { host: "drill".into(), port: 9093 };
    let copy = RegistrationRequest { peer, ..request(1, 2, 1) };

    assert_eq!(stage.register(copy.clone()), ErrorCode::DUPLICATE_BROKER_REGISTRATION);

    stage.now = Instant(0).after_ms(9000);
    assert_eq!(stage.register(copy), ErrorCode::NONE);
}

#[test]
fn broker_that_has_stopped_returns_at_another_address_at_once() {
    let mut stage = Stage::new(&[1, 2]);
    let broker = BrokerId(1);
    let incarnation = stage.view().image.brokers()[&broker].incarnation;
    stage.fold([MetadataRecord::BrokerStopping { broker, incarnation }]);

    let peer = PeerAddress { host: "elsewhere".into(), port: 9093 };
    let moved = RegistrationRequest { peer, ..request(1, 2, 1) };

    assert_eq!(stage.register(moved), ErrorCode::NONE);
}

#[test]
fn last_broker_with_the_longest_retention_is_not_unregistered() {
    const RETENTION: &str = "log.retention.ms";

    let mut stage = Stage::new(&[1, 2, 3]);
    for (broker, retention) in [(1, "-1"), (2, "1000"), (3, "1000")] {
        let defaults = [(RETENTION.to_owned(), retention.to_owned())].into();
        let settings = BrokerSettings { defaults, ..BrokerSettings::default() };

        stage.fold([MetadataRecord::SettingsReported(BrokerId(broker), Some(settings.into()))]);
    }

    let (_, why) = unregister(&stage.view(), BrokerId(1)).expect_err("it alone keeps all records");
    assert!(why.contains("log.retention.ms would change from '-1' to '1000'"), "{why}");
    assert!(unregister(&stage.view(), BrokerId(2)).is_ok());

    let value = Some("1000".into());
    stage.fold([MetadataRecord::ConfigSet {
        of: ConfigOwner::Cluster,
        name: RETENTION.into(),
        value,
    }]);
    assert!(unregister(&stage.view(), BrokerId(1)).is_ok());
}
