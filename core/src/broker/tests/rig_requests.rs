//! The requests that most tests send.

use quipu_base::caller::Caller;
use quipu_protocol::ids::LogId;
use quipu_protocol::record::Batch;
use quipu_protocol::record::check::Refused;
use quipu_protocol::wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use quipu_protocol::wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use quipu_protocol::wire::messages::produce::PartitionProduceResponse;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{self, ApiKey, Response};
use quipu_step::interface::{Produce, ProduceTopic, Request};

use super::Rig;

impl Rig {
    pub(super) fn create(&mut self, name: &str, partitions: i32, configs: &[(&str, &str)]) {
        let configs = configs.iter().map(|(name, value)| {
            wire::messages::create_topics::CreatableTopicConfig {
                name: name.to_string(),
                value: Some(value.to_string()),
            }
        });
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions: partitions,
            replication_factor: 1,
            configs: configs.collect(),
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
        let Response::CreateTopics(made) = self.ask(request) else {
            panic!("not an answer to CreateTopics")
        };
        assert_eq!(
            made.topics[0].error_code,
            wire::ErrorCode::NONE,
            "{:?}",
            made.topics[0].error_message
        );
    }

    pub(super) fn log(&self, topic: &str, partition: i32) -> LogId {
        self.broker.router.metadata.log_of(topic, partition).unwrap()
    }

    pub(super) fn produce(&mut self, topic: &str, acks: i16, batch: Batch) -> Caller {
        self.produce_in(topic, 0, acks, Ok(batch))
    }

    pub(super) fn produce_in(
        &mut self,
        topic: &str,
        partition: i32,
        acks: i16,
        batch: Result<Batch, Refused>,
    ) -> Caller {
        let topics = vec![ProduceTopic {
            name: topic.into(),
            id: None,
            partitions: vec![(partition, batch)],
        }];
        let produce =
            Produce { transactional_id: None, acks, timeout_ms: 1_000, frame_bytes: 0, topics };
        self.send_as("test", Request::Produce(produce), VersionFlags::of(ApiKey::Produce, 11))
    }

    pub(super) fn produced(&mut self, to: Caller) -> PartitionProduceResponse {
        let Response::Produce(mut response) = self.answer(to) else {
            panic!("not an answer to Produce")
        };
        response.responses.remove(0).partition_responses.remove(0)
    }

    pub(super) fn fetch_from(&self, topic: &str, offset: i64) -> FetchRequest {
        let partition = FetchPartition {
            partition: 0,
            fetch_offset: offset,
            partition_max_bytes: 1 << 20,
            current_leader_epoch: -1,
            last_fetched_epoch: -1,
            ..Default::default()
        };
        let topic_id =
            self.broker.router.metadata.image().topic(topic).map(|t| t.id).unwrap_or_default();
        FetchRequest {
            max_wait_ms: 500,
            min_bytes: 1,
            max_bytes: 1 << 20,
            topics: vec![FetchTopic { topic: topic.into(), topic_id, partitions: vec![partition] }],
            ..Default::default()
        }
    }
}
