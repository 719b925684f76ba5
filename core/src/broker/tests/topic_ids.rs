//! Requests that name topics by id: Produce 13, OffsetCommit 10 and OffsetFetch 10.

use quipu_protocol::ids::TopicId;
use quipu_protocol::wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use quipu_protocol::wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use quipu_protocol::wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics,
    OffsetFetchResponseTopics,
};
use quipu_protocol::wire::messages::produce::TopicProduceResponse;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ApiKey, ErrorCode, Response};
use quipu_step::interface::{Produce, ProduceTopic, Request};

use super::{Rig, batch};

const NOWHERE: TopicId = TopicId([7; 16]);

fn produce_by_id(rig: &mut Rig, id: TopicId, partition: i32) -> TopicProduceResponse {
    let partitions = vec![(partition, Ok(batch(&["a"])))];
    let topics = vec![ProduceTopic { name: String::new(), id: Some(id), partitions }];
    let produce =
        Produce { transactional_id: None, acks: -1, timeout_ms: 1_000, frame_bytes: 0, topics };
    let asked =
        rig.send_as("test", Request::Produce(produce), VersionFlags::of(ApiKey::Produce, 13));
    let Response::Produce(mut answer) = rig.answer(asked) else {
        panic!("not an answer to Produce")
    };
    answer.responses.remove(0)
}

#[test]
fn produce_finds_topics_by_id() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    let id = rig.log("t", 0).topic;
    let told =
        |answer: TopicProduceResponse| (answer.topic_id, answer.partition_responses[0].error_code);
    assert_eq!(told(produce_by_id(&mut rig, id, 0)), (id, ErrorCode::NONE));
    assert_eq!(told(produce_by_id(&mut rig, id, 5)), (id, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
    for unknown in [NOWHERE, TopicId::ZERO] {
        assert_eq!(
            told(produce_by_id(&mut rig, unknown, 0)),
            (unknown, ErrorCode::UNKNOWN_TOPIC_ID)
        );
    }
}

#[test]
fn recreated_topic_gets_no_records_for_the_old_one() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    let old = rig.log("t", 0).topic;
    let gone = DeleteTopicState { name: Some("t".into()), ..Default::default() };
    rig.ask(DeleteTopicsRequest { topics: vec![gone], ..Default::default() });
    rig.create("t", 1, &[]);
    assert_eq!(
        produce_by_id(&mut rig, old, 0).partition_responses[0].error_code,
        ErrorCode::UNKNOWN_TOPIC_ID
    );
}

fn commit(rig: &mut Rig, version: i16, topics: &[(&str, TopicId)]) -> Vec<(TopicId, ErrorCode)> {
    let partitions =
        vec![OffsetCommitRequestPartition { committed_offset: 5, ..Default::default() }];
    let topic = |(name, topic_id): &(&str, TopicId)| OffsetCommitRequestTopic {
        name: name.to_string(),
        topic_id: *topic_id,
        partitions: partitions.clone(),
    };
    let topics = topics.iter().map(topic).collect();
    let request = OffsetCommitRequest { group_id: "g".into(), topics, ..Default::default() };
    let Response::OffsetCommit(answer) = rig.ask_in(version, request) else { panic!() };
    answer.topics.iter().map(|t| (t.topic_id, t.partitions[0].error_code)).collect()
}

fn fetch(rig: &mut Rig, ids: Option<&[TopicId]>) -> Vec<OffsetFetchResponseTopics> {
    let topic = |topic_id: &TopicId| OffsetFetchRequestTopics {
        topic_id: *topic_id,
        partition_indexes: vec![0],
        ..Default::default()
    };
    let topics = ids.map(|ids| ids.iter().map(topic).collect());
    let group = OffsetFetchRequestGroup { group_id: "g".into(), topics, ..Default::default() };
    let request = OffsetFetchRequest { groups: vec![group], ..Default::default() };
    let Response::OffsetFetch(mut answer) = rig.ask_in(10, request) else { panic!() };
    answer.groups.remove(0).topics
}

#[test]
fn offsets_are_committed_and_fetched_by_topic_id() {
    let mut rig = Rig::new(&[("offsets.topic.num.partitions", "1")]);
    rig.create("t", 1, &[]);
    rig.create("__consumer_offsets", 1, &[]);
    let id = rig.log("t", 0).topic;
    let told = commit(&mut rig, 10, &[("", NOWHERE), ("", id)]);
    assert_eq!(told, [(id, ErrorCode::NONE), (NOWHERE, ErrorCode::UNKNOWN_TOPIC_ID)]);
    let shown = |found: Vec<OffsetFetchResponseTopics>| -> Vec<_> {
        let shown = found
            .iter()
            .map(|t| (t.topic_id, t.partitions[0].committed_offset, t.partitions[0].error_code));
        shown.collect()
    };
    assert_eq!(
        shown(fetch(&mut rig, Some(&[NOWHERE, id]))),
        [(id, 5, ErrorCode::NONE), (NOWHERE, -1, ErrorCode::UNKNOWN_TOPIC_ID)]
    );
    assert_eq!(shown(fetch(&mut rig, None)), [(id, 5, ErrorCode::NONE)], "all that the group has");
}

#[test]
fn offset_commit_9_ignores_topic_ids() {
    let mut rig = Rig::new(&[("offsets.topic.num.partitions", "1")]);
    rig.create("t", 1, &[]);
    rig.create("__consumer_offsets", 1, &[]);
    assert_eq!(commit(&mut rig, 9, &[("t", NOWHERE)])[0].1, ErrorCode::NONE);
    assert_eq!(
        commit(&mut rig, 9, &[("nowhere", NOWHERE)])[0].1,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );
}
