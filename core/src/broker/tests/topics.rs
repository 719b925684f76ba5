//! Topics: created, found, extended, deleted, and created again.

use quipu_protocol::wire::messages::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsTopic,
};
use quipu_protocol::wire::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use quipu_protocol::wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use quipu_protocol::wire::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse,
};
use quipu_protocol::wire::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ApiKey, ErrorCode, Response};
use quipu_storage::ops::StoreOp;

use super::{Rig, batch, idempotent};

fn named(names: &[&str], creates: bool) -> MetadataRequest {
    let topic =
        |name: &&str| MetadataRequestTopic { name: Some(name.to_string()), ..Default::default() };
    MetadataRequest {
        topics: Some(names.iter().map(topic).collect()),
        allow_auto_topic_creation: creates,
        ..Default::default()
    }
}

fn metadata(rig: &mut Rig, request: MetadataRequest) -> MetadataResponse {
    let Response::Metadata(response) = rig.ask(request) else { panic!() };
    response
}

fn delete(rig: &mut Rig, name: &str) -> ErrorCode {
    let topics = vec![DeleteTopicState { name: Some(name.into()), ..Default::default() }];
    let Response::DeleteTopics(r) = rig.ask(DeleteTopicsRequest { topics, ..Default::default() })
    else {
        panic!()
    };
    r.responses[0].error_code
}

#[test]
fn topic_is_created_automatically_if_allowed() {
    let mut rig = Rig::new(&[]);
    assert_eq!(
        metadata(&mut rig, named(&["a"], false)).topics[0].error_code,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );
    assert_eq!(metadata(&mut rig, named(&["a"], true)).topics[0].partitions.len(), 1);
    let found = metadata(&mut rig, named(&["a"], true));
    assert_eq!(
        (found.topics[0].error_code, found.topics[0].partitions[0].leader_id),
        (ErrorCode::NONE, 1)
    );
    assert!(
        !found.topics[0].topic_id.is_zero()
            && found.cluster_id.is_some()
            && found.controller_id == 1
    );
    let mut strict = Rig::new(&[("auto.create.topics.enable", "false")]);
    assert_eq!(
        metadata(&mut strict, named(&["a"], true)).topics[0].error_code,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );
}

#[test]
fn null_requests_all_topics() {
    let mut rig = Rig::new(&[]);
    rig.create("a", 1, &[]);
    assert_eq!(
        metadata(&mut rig, MetadataRequest { topics: None, ..Default::default() }).topics.len(),
        1
    );
    assert_eq!(metadata(&mut rig, named(&[], false)).topics.len(), 0);
    let oldest = VersionFlags::of(ApiKey::Metadata, 0);
    let to =
        rig.send_as("old", quipu_step::interface::Request::Api(named(&[], true).into()), oldest);
    let Response::Metadata(all) = rig.answer(to) else { panic!() };
    assert_eq!(all.topics.len(), 1);
}

#[test]
fn recreated_topic_has_a_new_id_and_no_old_records() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    rig.produce("t", 1, batch(&["old"]));
    let old = rig.log("t", 0);
    assert_eq!(delete(&mut rig, "t"), ErrorCode::NONE);
    assert_eq!(delete(&mut rig, "t"), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    rig.create("t", 1, &[]);
    assert_ne!(rig.log("t", 0).topic, old.topic);
    let to = rig.produce("t", 1, batch(&["new"]));
    assert_eq!(rig.produced(to).base_offset, 0);
    assert!(!rig.disk.contains_key(&old));
}

#[test]
fn waiting_fetch_ends_when_its_topic_is_deleted() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    let request = rig.fetch_from("t", 0);
    let waiting = rig.send(request);
    delete(&mut rig, "t");
    let Response::Fetch(answer) = rig.answer(waiting) else { panic!() };
    assert_eq!(answer.responses[0].partitions[0].error_code, ErrorCode::UNKNOWN_TOPIC_ID);
}

#[test]
fn added_partitions_are_writable_at_once() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    let topics = vec![CreatePartitionsTopic { name: "t".into(), count: 3, assignments: None }];
    let Response::CreatePartitions(r) =
        rig.ask(CreatePartitionsRequest { topics, ..Default::default() })
    else {
        panic!()
    };
    assert_eq!(r.results[0].error_code, ErrorCode::NONE, "{:?}", r.results[0].error_message);
    assert!(
        rig.broker.router.replicas.usable(&rig.broker.router.metadata, rig.log("t", 2)).is_ok()
    );
}

#[test]
fn delete_records_moves_the_log_start() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    rig.produce("t", 1, batch(&["a", "b", "c"]));
    let ask = |rig: &mut Rig, offset| {
        let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset }];
        let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions }];
        let Response::DeleteRecords(r) =
            rig.ask(DeleteRecordsRequest { topics, ..Default::default() })
        else {
            panic!()
        };
        (r.topics[0].partitions[0].error_code, r.topics[0].partitions[0].low_watermark)
    };
    assert_eq!(ask(&mut rig, 4), (ErrorCode::OFFSET_OUT_OF_RANGE, -1));
    assert_eq!(ask(&mut rig, 2), (ErrorCode::NONE, 2));
    let request = rig.fetch_from("t", 1);
    let Response::Fetch(f) = rig.ask(request) else { panic!() };
    assert_eq!(f.responses[0].partitions[0].error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
    assert_eq!(ask(&mut rig, -1), (ErrorCode::NONE, 3), "-1 is everything committed");
}

#[test]
fn retention_moves_the_log_start() {
    let settings = [("log.retention.check.interval.ms", "1000"), ("log.segment.bytes", "1048576")];
    let mut rig = Rig::new(&settings);
    rig.create("aged", 1, &[("retention.ms", "5000")]);
    rig.create("large", 1, &[("retention.bytes", "2000000"), ("retention.ms", "-1")]);
    let value = "x".repeat(600_000);
    for _ in 0..6 {
        rig.produce("aged", 1, batch(&[&value]));
        rig.produce("large", 1, batch(&[&value]));
    }
    rig.pass_ms(2_000);
    let start = |rig: &Rig, topic| rig.broker.log(rig.log(topic, 0)).unwrap().start().0;
    assert_eq!(start(&rig, "aged"), 0);
    assert!((1..6).contains(&start(&rig, "large")), "{}", start(&rig, "large"));
    rig.pass_ms(7_000);
    assert_eq!(start(&rig, "aged"), 6, "even the active segment goes when it is old");
    let to = rig.produce("aged", 1, batch(&["next"]));
    assert_eq!(rig.produced(to).base_offset, 6);
}

#[test]
fn producers_are_stored_before_a_trim() {
    let mut rig = Rig::new(&[("log.retention.check.interval.ms", "1000")]);
    rig.create("t", 1, &[("retention.ms", "5000")]);
    rig.produce("t", -1, idempotent(0, 0, "a"));
    rig.prompt = false;
    rig.pass_ms(7_000);
    let log = rig.log("t", 0);
    let ops: Vec<&StoreOp> = rig.queued.iter().map(|(_, op)| op).collect();
    let trim = ops.iter().position(|op| matches!(op, StoreOp::Trim { log: l, .. } if *l == log));
    let kept = ops.iter().position(
        |op| matches!(op, StoreOp::Producers { log: l, at, table } if *l == log && at.0 == 1 && table.len() == 1),
    );
    assert!(trim.is_some() && kept < trim, "kept at {kept:?}, trimmed at {trim:?}: {ops:?}");
    assert!(kept.is_some());
}

#[test]
fn groups_are_spread_over_all_partitions_of_their_topic() {
    for partitions in [3, 80] {
        let mut rig = Rig::new(&[]);
        rig.create("__consumer_offsets", partitions, &[]);
        let fetch =
            OffsetFetchRequestGroup { group_id: "g".into(), topics: None, ..Default::default() };
        let Response::OffsetFetch(r) =
            rig.ask(OffsetFetchRequest { groups: vec![fetch], ..Default::default() })
        else {
            panic!()
        };
        assert_eq!(r.groups[0].error_code, ErrorCode::NONE, "{partitions} partitions");
    }
}
