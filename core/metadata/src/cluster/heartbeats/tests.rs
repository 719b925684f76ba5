//! Heartbeats, fencing, unfencing and controlled shutdown.

use quipu_protocol::ids::LeaderEpoch;

use super::*;
use crate::cluster::tests::{Stage, parts, quiet, request};

#[test]
fn broker_is_unfenced_after_applying_its_registration() {
    let mut stage = Stage::new(&[1]);
    stage.register(request(2, 1, 2));
    let own = stage.image.brokers()[&BrokerId(2)].at;
    assert_eq!(own + 1, stage.end());
    let behind = Heartbeat { applied: own, ..quiet(2, 1) };
    assert_eq!(stage.heartbeat(behind), Ok(BrokerControlState::Fenced));
    let unready = Heartbeat { applied: own + 1, wants_fence: true, ..quiet(2, 1) };
    assert_eq!(stage.heartbeat(unready), Ok(BrokerControlState::Fenced));
    assert!(!stage.image.is_active(BrokerId(2)));
    assert_eq!(stage.beat(2, 1), BrokerControlState::Active);
    assert!(stage.image.is_active(BrokerId(2)));
}

#[test]
fn registration_offset_follows_partition_changes() {
    let mut stage = Stage::new(&[1, 2]);
    stage.topic("t", &[&[1, 2], &[1, 2]], &[]);
    let before = stage.end();
    stage.register(request(1, 2, 1));
    let own = stage.image.brokers()[&BrokerId(1)].at;
    assert_eq!(own, before + 2);
    assert!(matches!(stage.log[own.0 as usize], MetadataRecord::BrokerRegistered { .. }));
}

#[test]
fn unfenced_broker_leads_leaderless_partitions() {
    let mut stage = Stage::new(&[1, 2]);
    stage.topic("t", &[&[1, 2], &[1]], &[]);
    stage.fence(1);
    assert_eq!(parts(stage.state("t", 0)), (Some(2), vec![2], vec![]));
    assert_eq!(parts(stage.state("t", 1)), (None, vec![], vec![1]));
    assert_eq!(stage.beat(1, 1), BrokerControlState::Active);
    assert_eq!(parts(stage.state("t", 0)), (Some(2), vec![2], vec![]));
    assert_eq!(parts(stage.state("t", 1)), (Some(1), vec![1], vec![]));
}

#[test]
fn brokers_that_expire_together_can_be_fenced_one_by_one() {
    let mut stage = Stage::new(&[1, 2, 3]);
    stage.topic("t", &[&[1, 2, 3]], &[]);
    stage.now = Instant(0).after_ms(9000);
    stage.beat(3, 1);
    let expired = stage.liveness.expired(&stage.image, stage.now);
    assert_eq!(expired, [(BrokerId(1), 1), (BrokerId(2), 1)]);
    expired.iter().for_each(|(broker, _)| stage.fence(broker.0));
    assert_eq!(parts(stage.state("t", 0)), (Some(3), vec![3], vec![]));
}

#[test]
fn heartbeat_from_before_fencing_does_not_unfence() {
    let mut stage = Stage::new(&[1, 2]);
    let late = Heartbeat { applied: stage.end(), ..quiet(1, 1) };
    let end = stage.end();
    stage.liveness.fenced(BrokerId(1), end);
    stage.fence(1);
    assert_eq!(stage.heartbeat(late), Ok(BrokerControlState::Fenced));
    assert_eq!(stage.beat(1, 1), BrokerControlState::Active);
}

#[test]
fn fencing_a_fenced_broker_changes_nothing() {
    let mut stage = Stage::new(&[1]);
    assert_eq!(fence(&stage.view(), BrokerId(1), 9), []);
    assert_eq!(fence(&stage.view(), BrokerId(2), 1), []);
    stage.fence(1);
    assert_eq!(fence(&stage.view(), BrokerId(1), 1), []);
}

#[test]
fn heartbeat_of_previous_run_is_stale() {
    let mut stage = Stage::new(&[1]);
    assert_eq!(stage.heartbeat(quiet(1, 9)), Err(ErrorCode::STALE_BROKER_EPOCH));
    assert_eq!(stage.heartbeat(quiet(4, 1)), Err(ErrorCode::BROKER_ID_NOT_REGISTERED));
}

#[test]
fn controlled_shutdown_waits_until_all_brokers_know() {
    let mut stage = Stage::new(&[1, 2]);
    stage.topic("t", &[&[1, 2]], &[]);
    stage.fold([MetadataRecord::LeaderElected { leader: BrokerId(3), epoch: LeaderEpoch(1) }]);
    stage.liveness = Liveness::new(BrokerId(3), &stage.image, 9000, stage.now);
    let stop = |stage: &Stage| Heartbeat { applied: stage.end(), wants_stop: true, ..quiet(1, 1) };
    let late = Heartbeat { applied: stage.end(), ..quiet(2, 1) };
    let beat = stop(&stage);
    assert_eq!(stage.heartbeat(beat), Ok(BrokerControlState::Stopping));
    stage.heartbeat(late).unwrap();
    assert_eq!(stage.heartbeat(beat), Ok(BrokerControlState::Stopping));
    assert_eq!(
        parts(stage.state("t", 0)),
        (Some(1), vec![1, 2], vec![]),
        "2 may have died a moment ago"
    );
    stage.beat(2, 1);
    assert_eq!(stage.heartbeat(beat), Ok(BrokerControlState::Stopping));
    assert_eq!(parts(stage.state("t", 0)), (Some(2), vec![2], vec![]));
    let beat = stop(&stage);
    assert_eq!(
        stage.heartbeat(beat),
        Ok(BrokerControlState::Stopping),
        "2 has not heard that it leads"
    );
    stage.beat(2, 1);
    let beat = stop(&stage);
    assert_eq!(stage.heartbeat(beat), Ok(BrokerControlState::MayStop));
    assert!(stage.image.brokers()[&BrokerId(1)].fenced);
    let beat = stop(&stage);
    assert_eq!(stage.heartbeat(beat), Ok(BrokerControlState::MayStop));
}

#[test]
fn new_controller_continues_controlled_shutdown() {
    let mut stage = Stage::new(&[1, 2]);
    let beat = Heartbeat { applied: stage.end(), wants_stop: true, ..quiet(1, 1) };
    stage.heartbeat(beat).unwrap();
    stage.liveness = Liveness::new(BrokerId(1), &stage.image, 9000, stage.now);
    let beat = Heartbeat { applied: stage.end(), wants_stop: true, ..quiet(1, 1) };
    assert_eq!(stage.heartbeat(beat), Ok(BrokerControlState::Stopping));
    stage.beat(2, 1);
    assert_eq!(stage.heartbeat(beat), Ok(BrokerControlState::MayStop));
}

#[test]
fn single_broker_may_stop_after_applying_its_shutdown() {
    let mut stage = Stage::new(&[1]);
    stage.topic("t", &[&[1]], &[]);
    let stop = |stage: &Stage| Heartbeat { applied: stage.end(), wants_stop: true, ..quiet(1, 1) };
    let beat = stop(&stage);
    assert_eq!(stage.heartbeat(beat), Ok(BrokerControlState::Stopping));
    assert_eq!(parts(stage.state("t", 0)), (None, vec![], vec![1]));
    let beat = stop(&stage);
    assert_eq!(stage.heartbeat(beat), Ok(BrokerControlState::MayStop));
}
