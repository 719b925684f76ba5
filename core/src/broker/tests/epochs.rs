//! Leader epochs: all answers agree, an offset comes with the epoch of its record, and clients with
//! a stale epoch get an error.

use quipu_protocol::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use quipu_protocol::wire::messages::metadata::{MetadataRequest, MetadataResponse};
use quipu_protocol::wire::messages::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use quipu_protocol::wire::{ErrorCode, Response};

use super::start::restart;
use super::{Rig, batch};

fn all_topics(rig: &mut Rig) -> MetadataResponse {
    let Response::Metadata(r) = rig.ask(MetadataRequest { topics: None, ..Default::default() })
    else {
        panic!()
    };
    r
}

/// A broker with two records of epoch 0 and one of epoch 1, in which it leads.
fn two_lives() -> Rig {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    rig.produce("t", 1, batch(&["a", "b"]));
    let mut rig = restart(rig);
    rig.wake();
    rig.produce("t", 1, batch(&["c"]));
    rig
}

/// Returns the offset and epoch for a special timestamp. `known` is the leader epoch that the
/// client knows.
fn list(rig: &mut Rig, timestamp: i64, known: i32) -> (ErrorCode, i64, i32) {
    let asked = ListOffsetsPartition { partition_index: 0, current_leader_epoch: known, timestamp };
    let topics = vec![ListOffsetsTopic { name: "t".into(), partitions: vec![asked] }];
    let Response::ListOffsets(r) = rig.ask(ListOffsetsRequest { topics, ..Default::default() })
    else {
        panic!()
    };
    let p = &r.topics[0].partitions[0];
    (p.error_code, p.offset, p.leader_epoch)
}

/// Returns where an epoch ends. `known` is the leader epoch that the client knows.
fn end_of(rig: &mut Rig, leader_epoch: i32, known: i32) -> (ErrorCode, i32, i64) {
    let asked =
        OffsetForLeaderPartition { partition: 0, current_leader_epoch: known, leader_epoch };
    let topics = vec![OffsetForLeaderTopic { topic: "t".into(), partitions: vec![asked] }];
    let Response::OffsetForLeaderEpoch(r) =
        rig.ask(OffsetForLeaderEpochRequest { topics, ..Default::default() })
    else {
        panic!()
    };
    let p = &r.topics[0].partitions[0];
    (p.error_code, p.leader_epoch, p.end_offset)
}

#[test]
fn leader_epoch_grows_with_each_start() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    for life in 0..3 {
        assert_eq!(all_topics(&mut rig).topics[0].partitions[0].leader_epoch, life);
        rig.produce("t", 1, batch(&["a"]));
        assert_eq!(rig.disk[&rig.log("t", 0)].last().unwrap().header().leader_epoch.0, life);
        assert_eq!(list(&mut rig, -1, life), (ErrorCode::NONE, i64::from(life) + 1, life));
        rig = restart(rig);
        rig.wake();
    }
}

#[test]
fn offset_is_returned_with_the_epoch_of_its_record() {
    let mut rig = two_lives();
    assert_eq!(list(&mut rig, -2, -1), (ErrorCode::NONE, 0, 0));
    assert_eq!(list(&mut rig, -4, -1), (ErrorCode::NONE, 0, 0));
    assert_eq!(list(&mut rig, -1, -1), (ErrorCode::NONE, 3, 1), "no record yet: the leader's");
}

#[test]
fn epoch_end_offset_is_the_start_of_the_next_epoch() {
    let mut rig = two_lives();
    assert_eq!(end_of(&mut rig, 0, -1), (ErrorCode::NONE, 0, 2));
    assert_eq!(end_of(&mut rig, 1, -1), (ErrorCode::NONE, 1, 3));
    assert_eq!(end_of(&mut rig, 2, -1), (ErrorCode::NONE, -1, -1));
    assert_eq!(end_of(&mut rig, -1, -1), (ErrorCode::NONE, -1, -1));
}

#[test]
fn older_client_epoch_is_fenced_and_newer_is_unknown() {
    let mut rig = two_lives();
    let older = ErrorCode::FENCED_LEADER_EPOCH;
    let newer = ErrorCode::UNKNOWN_LEADER_EPOCH;
    for (known, code) in [(0, older), (1, ErrorCode::NONE), (2, newer), (-1, ErrorCode::NONE)] {
        let mut request = rig.fetch_from("t", 0);
        request.topics[0].partitions[0].current_leader_epoch = known;
        let Response::Fetch(fetch) = rig.ask(request) else { panic!() };
        let told = [
            fetch.responses[0].partitions[0].error_code,
            list(&mut rig, -1, known).0,
            end_of(&mut rig, 0, known).0,
        ];
        assert_eq!(
            told, [code; 3],
            "in Fetch, ListOffsets and OffsetForLeaderEpoch of epoch {known}"
        );
    }
}
