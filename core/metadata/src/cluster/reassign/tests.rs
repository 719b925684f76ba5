//! Reassignments: their start, completion and cancellation.

use super::*;
use crate::cluster::elect_leaders::{elect, settle_eligible};
use crate::cluster::leader_selection::Election;
use crate::cluster::partition::{PartitionChange, PartitionState};
use crate::cluster::tests::{Stage, code, ids, parts};

fn wanted(replicas: Option<&[i32]>) -> Reassignment {
    Reassignment { topic: "t".into(), partition: 0, replicas: replicas.map(<[i32]>::to_vec) }
}

fn stage() -> Stage {
    let mut stage = Stage::new(&[1, 2, 3, 4, 5]);
    stage.topic("t", &[&[1, 2]], &[]);
    stage
}

/// Decides a reassignment and applies it.
fn ask(stage: &mut Stage, replicas: Option<&[i32]>) -> ErrorCode {
    match reassign(&stage.view(), &wanted(replicas), true, &[]) {
        Ok(record) => {
            stage.fold(record);
            ErrorCode::NONE
        }
        Err((code, _)) => code,
    }
}

/// Changes the ISR, as the leader would request it.
fn catch_up(stage: &mut Stage, isr: &[i32]) {
    let place = stage.view().find("t", 0).unwrap();
    let target = Target { isr: ids(isr), ..Target::of(place.2) };
    let record = stage.view().change(place, target, None);
    stage.fold(record);
}

fn lists(state: &PartitionState) -> [Vec<BrokerId>; 3] {
    [state.replicas.clone(), state.adding.clone(), state.removing.clone()]
}

#[test]
fn a_reassignment_adds_first_and_removes_once_all_are_in_sync() {
    let mut stage = stage();
    assert_eq!(ask(&mut stage, Some(&[3, 2])), ErrorCode::NONE);
    assert_eq!(lists(stage.state("t", 0)), [ids(&[3, 2, 1]), ids(&[3]), ids(&[1])]);
    assert_eq!(parts(stage.state("t", 0)).1, [2, 1]);
    assert_eq!(under_way(&stage.image).count(), 1);
    catch_up(&mut stage, &[1, 2, 3]);
    assert_eq!(lists(stage.state("t", 0)), [ids(&[3, 2]), ids(&[]), ids(&[])]);
    assert_eq!(parts(stage.state("t", 0)), (Some(3), vec![3, 2], vec![]));
    assert_eq!(under_way(&stage.image).count(), 0);
}

#[test]
fn reassignment_does_not_leave_only_silent_replicas() {
    let mut stage = stage();
    let asks = |stage: &Stage, replicas: Option<&[i32]>, silent: &[i32]| {
        code(reassign(&stage.view(), &wanted(replicas), true, &ids(silent)))
    };
    assert_eq!(asks(&stage, Some(&[3]), &[3]), ErrorCode::NONE, "1 and 2 stay until 3 has all");

    ask(&mut stage, Some(&[3, 4]));
    catch_up(&mut stage, &[1, 3]);
    assert_eq!(asks(&stage, None, &[1]), ErrorCode::INVALID_REPLICA_ASSIGNMENT);
    assert_eq!(asks(&stage, None, &[3]), ErrorCode::NONE);
}

#[test]
fn lower_factor_waits_until_the_replicas_that_stay_are_checked() {
    let mut stage = stage();
    assert_eq!(ask(&mut stage, Some(&[2])), ErrorCode::NONE);
    assert_eq!(lists(stage.state("t", 0)), [ids(&[2, 1]), ids(&[]), ids(&[1])]);
    let records = stage.log.len();
    assert_eq!(ask(&mut stage, Some(&[2])), ErrorCode::NONE);
    assert_eq!(stage.log.len(), records, "there is nothing to do");
}

#[test]
fn cancelled_reassignment_restores_original_replicas() {
    let mut stage = stage();
    assert_eq!(ask(&mut stage, None), ErrorCode::NO_REASSIGNMENT_IN_PROGRESS);
    ask(&mut stage, Some(&[3, 4]));
    assert_eq!(ask(&mut stage, Some(&[5, 2])), ErrorCode::NONE);
    assert_eq!(lists(stage.state("t", 0)), [ids(&[5, 2, 1]), ids(&[5]), ids(&[1])]);
    assert_eq!(parts(stage.state("t", 0)), (Some(1), vec![2, 1], vec![]));
    assert_eq!(ask(&mut stage, None), ErrorCode::NONE);
    let mut replicas = lists(stage.state("t", 0));
    replicas[0].sort();
    assert_eq!(replicas, [ids(&[1, 2]), ids(&[]), ids(&[])]);
}

#[test]
fn reassignment_is_not_cancelled_without_old_in_sync_replica() {
    let mut stage = stage();
    ask(&mut stage, Some(&[3, 4]));
    catch_up(&mut stage, &[1, 3]);
    stage.fence(1);
    stage.fence(2);
    assert_eq!(parts(stage.state("t", 0)), (Some(3), vec![3], vec![]));
    assert_eq!(ask(&mut stage, None), ErrorCode::INVALID_REPLICA_ASSIGNMENT);
    assert_eq!(ask(&mut stage, Some(&[1, 2])), ErrorCode::INVALID_REPLICA_ASSIGNMENT);
    assert_eq!(parts(stage.state("t", 0)), (Some(3), vec![3], vec![]));
}

#[test]
fn leaderless_partition_keeps_every_eligible_replica() {
    let mut stage = Stage::new(&[1, 2, 3, 4]);
    stage.topic("t", &[&[1, 2]], &[("min.insync.replicas", "2")]);
    ask(&mut stage, Some(&[3, 4]));
    catch_up(&mut stage, &[1, 3]);
    stage.fence(3);
    stage.fence(1);

    let (error, why) = reassign(&stage.view(), &wanted(Some(&[1, 4])), true, &[]).unwrap_err();

    assert_eq!(error, ErrorCode::INVALID_REPLICA_ASSIGNMENT);
    assert!(why.contains("broker 3 may be the only one"), "{why}");
    assert_eq!(ask(&mut stage, Some(&[1, 3])), ErrorCode::NONE);
}

#[test]
fn invalid_reassignments_are_refused() {
    let stage = stage();
    let refused = |asked: Reassignment, free| code(reassign(&stage.view(), &asked, free, &[]));
    assert_eq!(
        refused(Reassignment { partition: 3, ..wanted(None) }, true),
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );
    for bad in [&[1, 9][..], &[1, 1], &[]] {
        assert_eq!(
            refused(wanted(Some(bad)), true),
            ErrorCode::INVALID_REPLICA_ASSIGNMENT,
            "{bad:?}"
        );
    }
    assert_eq!(refused(wanted(Some(&[1, 2, 3])), false), ErrorCode::INVALID_REPLICATION_FACTOR);
    assert_eq!(refused(wanted(Some(&[1, 3])), false), ErrorCode::NONE);
}

#[test]
fn unclean_election_of_the_only_new_replica_completes_a_reassignment() {
    let mut stage = Stage::new(&[1, 2]);
    stage.topic("t", &[&[2]], &[]);
    stage.fence(2);
    let asked = Reassignment { topic: "t".into(), partition: 0, replicas: Some(vec![1]) };
    stage.fold(reassign(&stage.view(), &asked, true, &[]).unwrap());

    stage.fold([elect(&stage.view(), "t", 0, Election::Unclean).unwrap()]);

    let state = stage.state("t", 0);
    assert_eq!(
        (state.leader, &state.replicas, state.is_reassigning()),
        (Some(BrokerId(1)), &ids(&[1]), false)
    );
}

#[test]
fn cancellation_that_an_older_controller_has_left_waiting_is_completed() {
    let mut stage = stage();
    ask(&mut stage, Some(&[3, 4]));
    let waiting = PartitionChange {
        replicas: Some(ids(&[1, 2, 3])),
        adding: Some(ids(&[3])),
        removing: Some(ids(&[3])),
        ..PartitionChange::default()
    };
    let topic = stage.view().find("t", 0).unwrap().0.id;
    stage.fold([MetadataRecord::PartitionChanged { topic, partition: 0, change: waiting }]);

    stage.fold(settle_eligible(&stage.view()));

    assert_eq!(lists(stage.state("t", 0)), [ids(&[1, 2]), ids(&[]), ids(&[])]);
}
