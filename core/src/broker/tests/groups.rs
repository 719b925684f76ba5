//! Group coordinators and their log: answers wait for it, and fail if it fails or cannot be read.

use bytes::Bytes;
use quipu_protocol::ids::{LeaderEpoch, LogId};
use quipu_protocol::record::Codec;
use quipu_protocol::record::build::BatchBuilder;
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use quipu_protocol::wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use quipu_protocol::wire::messages::find_coordinator::FindCoordinatorRequest;
use quipu_protocol::wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use quipu_protocol::wire::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};
use quipu_protocol::wire::{ErrorCode, Response};
use quipu_step::interface::Note;

use super::Rig;
use super::replicas::leader_of;
use super::start::restart;
use super::trio::Trio;

/// A broker with one shard of groups, and a topic to commit offsets in.
pub(super) fn rig() -> (Rig, LogId) {
    let mut rig = Rig::new(&[]);
    rig.create("__consumer_offsets", 1, &[]);
    rig.create("t", 1, &[]);
    let shard = rig.log("__consumer_offsets", 0);
    (rig, shard)
}

/// The offset commit of a consumer that is not a member of a group.
pub(super) fn commit(offset: i64) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition { committed_offset: offset, ..Default::default() };
    let topics = vec![OffsetCommitRequestTopic {
        name: "t".into(),
        partitions: vec![partition],
        ..Default::default()
    }];
    OffsetCommitRequest { group_id: "g".into(), topics, ..Default::default() }
}

pub(super) fn committed(response: Response) -> ErrorCode {
    let Response::OffsetCommit(r) = response else { panic!("not an answer to OffsetCommit") };
    r.topics[0].partitions[0].error_code
}

/// Returns the error code of the group, and its committed offset in the topic.
pub(super) fn offset(rig: &mut Rig) -> (ErrorCode, Option<i64>) {
    let group =
        OffsetFetchRequestGroup { group_id: "g".into(), topics: None, ..Default::default() };
    let Response::OffsetFetch(r) =
        rig.ask(OffsetFetchRequest { groups: vec![group], ..Default::default() })
    else {
        panic!()
    };
    let group = &r.groups[0];
    (group.error_code, group.topics.first().map(|t| t.partitions[0].committed_offset))
}

#[test]
fn offset_commit_on_a_full_disk_leaves_nothing_behind() {
    let (mut rig, shard) = rig();
    assert_eq!(committed(rig.ask(commit(3))), ErrorCode::NONE);
    rig.prompt = false;
    let lost = rig.send(commit(7));
    assert!(!rig.replies.contains_key(&lost), "a commit is answered once it is durable");
    rig.complete(&[shard]);
    assert_eq!(committed(rig.answer(lost)), ErrorCode::NOT_COORDINATOR);
    assert!(rig.closed.is_empty(), "{:?}", rig.closed);
    rig.prompt = true;
    rig.complete(&[]);
    assert_eq!(offset(&mut rig), (ErrorCode::NONE, Some(3)), "what was not stored is not in force");
    assert_eq!(committed(rig.ask(commit(8))), ErrorCode::NONE, "and the shard goes on");
}

#[test]
fn compressed_offsets_are_read_without_the_codec_being_set() {
    let mut rig = Rig::new(&[("offsets.topic.compression.codec", "4")]);
    rig.create("__consumer_offsets", 1, &[]);
    rig.create("t", 1, &[]);
    assert_eq!(committed(rig.ask(commit(3))), ErrorCode::NONE);

    let stored = &rig.disk[&rig.log("__consumer_offsets", 0)];
    assert_eq!(stored[0].header().codec(), Some(Codec::Zstd));

    let mut rig = restart(rig);
    rig.wake();
    assert_eq!(offset(&mut rig), (ErrorCode::NONE, Some(3)));
}

#[test]
fn offline_offsets_log_answers_not_coordinator() {
    let (mut rig, shard) = rig();
    rig.prompt = false;
    let waiting = rig.send(commit(7));
    rig.fail(shard);
    assert_eq!(committed(rig.answer(waiting)), ErrorCode::NOT_COORDINATOR);
    assert!(rig.closed.is_empty(), "{:?}", rig.closed);
    rig.prompt = true;
    assert_eq!(offset(&mut rig).0, ErrorCode::NOT_COORDINATOR);
}

#[test]
fn unconfirmed_offset_commit_times_out() {
    let mut trio = Trio::with(&[("offsets.topic.num.partitions", "1")]);
    let keys = vec!["g".to_string()];
    trio.rigs[0].send(FindCoordinatorRequest { coordinator_keys: keys, ..Default::default() });
    trio.run(2_000);
    let shard = trio.rigs[0].log("__consumer_offsets", 0);
    let coordinator = leader_of(&trio, 0, shard).expect("somebody leads it");
    super::replicas::create(&mut trio, 0, "t", 1);
    trio.cut_off.extend((0..3).filter(|at| *at != coordinator));
    let waiting = trio.rigs[coordinator].send(commit(7));
    trio.run(4_900);
    assert!(
        !trio.rigs[coordinator].replies.contains_key(&waiting),
        "offsets.commit.timeout.ms is 5000"
    );
    trio.run(200);
    let told = committed(trio.rigs[coordinator].answer(waiting));
    assert_eq!(told, ErrorCode::COORDINATOR_NOT_AVAILABLE);
}

#[test]
fn response_without_an_error_field_closes_its_connection() {
    let mut rig = Rig::new(&[]);
    rig.prompt = false;
    let topic = CreatableTopic {
        name: "t".into(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let waiting = rig.send(CreateTopicsRequest { topics: vec![topic], ..Default::default() });
    rig.complete(&[LogId::METADATA]);
    assert!(
        !rig.replies.contains_key(&waiting) && rig.closed[0].contains("CreateTopics"),
        "{:?}",
        rig.closed
    );
}

#[test]
fn unreadable_group_records_are_counted_in_a_warning() {
    let (mut rig, shard) = rig();
    assert_eq!(committed(rig.ask(commit(3))), ErrorCode::NONE);
    let junk: Vec<_> =
        (0..2).map(|_| (Some(Bytes::from_static(b"junk")), Some(Bytes::new()))).collect();
    let warned = |rig: &Rig| {
        rig.notes
            .iter()
            .any(|n| matches!(n, Note::Warn(w) if w.contains("__consumer_offsets-0: 2 records")))
    };
    let mut good = restart(rig);
    good.wake();
    assert!(!warned(&good), "{:?}", good.notes);
    let mut next = BatchBuilder::plain(Timestamp(1_700_000_000_000), &junk);
    next.stamp(good.disk[&shard].last().unwrap().header().next_offset(), LeaderEpoch(0));
    good.disk.get_mut(&shard).unwrap().push(next);
    let mut bad = restart(good);
    bad.wake();
    assert!(warned(&bad), "{:?}", bad.notes);
    assert_eq!(offset(&mut bad), (ErrorCode::NONE, Some(3)), "what can be read counts");
}

#[test]
fn coordinator_without_a_replica_forgets_the_offsets_of_a_deleted_topic() {
    let mut trio = Trio::with(&[]);
    trio.create_on("__consumer_offsets", &[1]);
    trio.create_on("t", &[2]);
    assert_eq!(committed(trio.rigs[0].ask(commit(7))), ErrorCode::NONE);
    let topics = vec![DeleteTopicState { name: Some("t".into()), ..Default::default() }];
    trio.rigs[0].send(DeleteTopicsRequest { topics, ..Default::default() });
    trio.create_on("t", &[2]);
    assert_eq!(offset(&mut trio.rigs[0]), (ErrorCode::NONE, None));
}
