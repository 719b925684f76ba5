//! Requests that ask for too much, or for the same thing repeatedly: their answers and their
//! effects stay bounded.

use std::collections::BTreeSet;

use quipu_protocol::wire::messages::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsTopic,
};
use quipu_protocol::wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use quipu_protocol::wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use quipu_protocol::wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use quipu_protocol::wire::{ErrorCode, Response};

use super::Rig;

impl Rig {
    /// Changes the broker's internal bounds while it runs.
    pub(super) fn change_bounds(
        &mut self,
        change: impl FnOnce(&mut quipu_metadata::bounds::Bounds),
    ) {
        let mut bounds = *self.broker.router.metadata.bounds();
        change(&mut bounds);
        self.broker.router.metadata.set_bounds(bounds);
    }
}

/// So many names that a quadratic search would be noticeable in a test.
const MANY: usize = 100_000;

fn create(rig: &mut Rig, topics: &[(&str, i32)], validate_only: bool) -> Vec<(String, ErrorCode)> {
    let topics = topics
        .iter()
        .map(|(name, num_partitions)| CreatableTopic {
            name: name.to_string(),
            num_partitions: *num_partitions,
            replication_factor: 1,
            ..Default::default()
        })
        .collect();
    let request = CreateTopicsRequest { topics, validate_only, ..Default::default() };
    let Response::CreateTopics(r) = rig.ask(request) else { panic!() };
    r.topics.into_iter().map(|t| (t.name, t.error_code)).collect()
}

fn codes(answers: Vec<(String, ErrorCode)>) -> Vec<ErrorCode> {
    answers.into_iter().map(|(_, code)| code).collect()
}

#[test]
fn partition_limit_is_checked_before_a_topic_is_created() {
    let mut rig = Rig::new(&[]);
    for validate_only in [true, false] {
        let asked = [("a", 9_000), ("b", 1_001), ("c", 1_000), ("d", i32::MAX)];
        let fine = ErrorCode::NONE;
        let refused = ErrorCode::POLICY_VIOLATION;
        assert_eq!(codes(create(&mut rig, &asked, validate_only)), [fine, refused, fine, refused]);
    }
    let names: BTreeSet<&str> =
        rig.broker.router.metadata.image().topics().map(|t| t.name.as_str()).collect();
    assert_eq!(names, BTreeSet::from(["a", "c"]));
}

#[test]
fn next_metadata_request_creates_the_remaining_topics() {
    let mut rig = Rig::new(&[("num.partitions", "6000")]);
    let ask = |rig: &mut Rig| {
        let topic =
            |name: &str| MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
        let topics = Some(vec![topic("a"), topic("b")]);
        let request =
            MetadataRequest { topics, allow_auto_topic_creation: true, ..Default::default() };
        let Response::Metadata(r) = rig.ask(request) else { panic!() };
        r.topics.iter().map(|t| t.error_code).collect::<Vec<_>>()
    };
    assert_eq!(ask(&mut rig), [ErrorCode::NONE, ErrorCode::LEADER_NOT_AVAILABLE]);
    assert_eq!(ask(&mut rig), [ErrorCode::NONE, ErrorCode::NONE]);
}

#[test]
fn repeated_topic_is_described_once() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 100, &[]);
    let topic = MetadataRequestTopic { name: Some("t".into()), ..Default::default() };
    let request = MetadataRequest { topics: Some(vec![topic; MANY]), ..Default::default() };
    let Response::Metadata(r) = rig.ask(request) else { panic!() };
    assert_eq!((r.topics.len(), r.topics[0].partitions.len()), (1, 100));
}

#[test]
fn repeated_topic_is_refused_and_unchanged() {
    let mut rig = Rig::new(&[]);
    assert_eq!(
        create(&mut rig, &[("a", 1), ("b", 1), ("a", 2)], false),
        [("a".to_string(), ErrorCode::INVALID_REQUEST), ("b".to_string(), ErrorCode::NONE)]
    );
    let grown = CreatePartitionsTopic { name: "b".into(), count: 3, assignments: None };
    let request = CreatePartitionsRequest { topics: vec![grown; MANY], ..Default::default() };
    let Response::CreatePartitions(r) = rig.ask(request) else { panic!() };
    assert_eq!((r.results.len(), r.results[0].error_code), (1, ErrorCode::INVALID_REQUEST));
    let gone = DeleteTopicState { name: Some("b".into()), ..Default::default() };
    let request = DeleteTopicsRequest { topics: vec![gone; MANY], ..Default::default() };
    let Response::DeleteTopics(r) = rig.ask(request) else { panic!() };
    assert!(r.responses.iter().all(|t| t.error_code == ErrorCode::INVALID_REQUEST));
    assert_eq!(rig.broker.router.metadata.image().topic("b").map(|t| t.partitions.len()), Some(1));
}

#[test]
fn repeated_resource_or_config_is_refused() {
    let mut rig = Rig::new(&[]);
    rig.create("a", 1, &[]);
    rig.create("b", 1, &[]);
    let resource = |topic: &str, configs: &[&str]| AlterConfigsResource {
        resource_type: 2,
        resource_name: topic.into(),
        configs: configs
            .iter()
            .map(|name| AlterableConfig {
                name: name.to_string(),
                value: Some("1000".into()),
                ..Default::default()
            })
            .collect(),
    };
    let resources = vec![
        resource("a", &["retention.ms"]),
        resource("a", &["retention.bytes"]),
        resource("b", &["retention.ms"; MANY]),
    ];
    let request = IncrementalAlterConfigsRequest { resources, ..Default::default() };
    let Response::IncrementalAlterConfigs(r) = rig.ask(request) else { panic!() };
    let told: Vec<_> =
        r.responses.iter().map(|r| (r.resource_name.as_str(), r.error_code)).collect();
    assert_eq!(told, [("a", ErrorCode::INVALID_REQUEST), ("b", ErrorCode::INVALID_REQUEST)]);
    assert!(rig.broker.router.metadata.image().topics().all(|t| t.configs.is_empty()));
}

#[test]
fn partitions_beyond_the_memory_are_refused() {
    let mut rig = Rig::new(&[]);
    rig.create("old", 200, &[]);
    rig.broker.router.metadata.set_memory_bytes(Some(4 << 20));

    let mut create = |name: &str, num_partitions| {
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions,
            replication_factor: 1,
            ..Default::default()
        };
        let Response::CreateTopics(mut made) =
            rig.ask(CreateTopicsRequest { topics: vec![topic], ..Default::default() })
        else {
            panic!("not an answer to CreateTopics")
        };
        made.topics.remove(0)
    };

    let refused = create("large", 30);
    assert_eq!(refused.error_code, ErrorCode::POLICY_VIOLATION);
    assert!(refused.error_message.is_some_and(|why| why.contains("half of its limit of 4 MiB")));
    assert_eq!(create("small", 20).error_code, ErrorCode::NONE);
}
