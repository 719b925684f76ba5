//! Invalid requests are refused with Kafka's error codes.

use quipu_protocol::ids::ProducerId;
use quipu_protocol::record::BatchBuilder;
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::describe_topic_partitions::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsRequestCursor as Cursor,
    TopicRequest as Asked,
};
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use quipu_protocol::wire::messages::init_producer_id::InitProducerIdRequest;
use quipu_protocol::wire::resource_type::{BROKER, TOPIC};
use quipu_protocol::wire::{ErrorCode, Response};

use super::Rig;

#[test]
fn producer_id_and_epoch_are_set_together() {
    let mut rig = Rig::new(&[]);
    let mut ask = |producer_id, producer_epoch| {
        let request = InitProducerIdRequest {
            transactional_id: None,
            producer_id,
            producer_epoch,
            ..Default::default()
        };
        let Response::InitProducerId(answer) = rig.ask(request) else { panic!() };
        answer.error_code
    };
    assert_eq!(ask(-1, -1), ErrorCode::NONE);
    assert_eq!((ask(5, -1), ask(-1, 5)), (ErrorCode::INVALID_REQUEST, ErrorCode::INVALID_REQUEST));
    assert_eq!(ask(5, 0), ErrorCode::NONE);
}

#[test]
fn page_of_topics_starts_at_the_cursor() {
    let mut rig = Rig::new(&[]);
    rig.create("a", 2, &[]);
    let mut ask = |name: &str, partition_index| {
        let request = DescribeTopicPartitionsRequest {
            topics: vec![Asked { name: "a".into() }],
            response_partition_limit: 9,
            cursor: Some(Cursor { topic_name: name.into(), partition_index }),
        };
        let Response::DescribeTopicPartitions(page) = rig.ask(request) else { panic!() };
        (page.topics[0].error_code, page.topics[0].partitions.len())
    };
    assert_eq!(ask("a", 1), (ErrorCode::NONE, 1));
    for (name, partition) in [("b", 0), ("A", 0), ("a", -1)] {
        assert_eq!(ask(name, partition), (ErrorCode::INVALID_REQUEST, 0), "{name}-{partition}");
    }
}

#[test]
fn unknown_config_can_be_deleted_and_fixed_ones_cannot_be_set() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    let mut ask =
        |resource_type, resource: &str, name: &str, config_operation, value: Option<&str>| {
            let configs = vec![AlterableConfig {
                name: name.into(),
                config_operation,
                value: value.map(Into::into),
            }];
            let resource =
                AlterConfigsResource { resource_type, resource_name: resource.into(), configs };
            let request =
                IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
            let Response::IncrementalAlterConfigs(answer) = rig.ask(request) else { panic!() };
            answer.responses[0].error_code
        };
    assert_eq!(ask(TOPIC, "t", "left.behind", 1, None), ErrorCode::NONE);
    assert_eq!(ask(TOPIC, "t", "left.behind", 0, Some("1")), ErrorCode::INVALID_CONFIG);
    assert_eq!(ask(TOPIC, "t", "retention.ms", 0, None), ErrorCode::INVALID_REQUEST);
    assert_eq!(ask(BROKER, "1", "broker.id", 0, Some("5")), ErrorCode::INVALID_REQUEST);
    assert_eq!(ask(TOPIC, "t", "retention.ms", 0, Some("x")), ErrorCode::INVALID_CONFIG);
}

#[test]
fn transactional_batch_without_a_transactional_id_is_refused() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    let mut batch = BatchBuilder::new().producer(ProducerId(9), 0, 0).transactional();
    batch.push(Timestamp(1_700_000_000_000), None, Some(b"a"));
    let asked = rig.produce("t", 1, batch.build());
    assert_eq!(rig.produced(asked).error_code, ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
}
