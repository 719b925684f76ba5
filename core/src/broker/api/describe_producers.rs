//! DescribeProducers: the producers that a replica knows, each with its last sequence number
//! (KIP-664).

use crate::broker::cluster::Cluster;
use crate::broker::interface::Caller;
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::topic_names;
use crate::wire::error::ErrorCode;
use crate::wire::messages::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, PartitionResponse, ProducerState,
    TopicResponse,
};

impl Logs {
    /// Handles DescribeProducers.
    pub(crate) fn describe_producers(
        &mut self,
        cluster: &Cluster,
        step: &mut StepContext,
        to: Caller,
        request: DescribeProducersRequest,
    ) {
        let mut response = DescribeProducersResponse::default();
        for topic in request.topics {
            let partitions = topic
                .partition_indexes
                .iter()
                .map(|index| self.producers_of(cluster, &topic.name, *index))
                .collect();
            response.topics.push(TopicResponse { name: topic.name, partitions });
        }
        step.reply(to, response.into());
    }

    /// Returns the producers that a replica knows, whether it leads or follows (Kafka:
    /// `ReplicaManager.activeProducerState`).
    fn producers_of(
        &self,
        cluster: &Cluster,
        topic: &str,
        partition_index: i32,
    ) -> PartitionResponse {
        let known = match topic_names::refuse(topic) {
            Some(why) => Err((ErrorCode::INVALID_TOPIC_EXCEPTION, why)),
            None => cluster
                .log_of(topic, partition_index)
                .map_err(|code| (code, code.message().to_string())),
        };
        let found = known.and_then(|log| self.readable(cluster, log));
        let (error_code, error_message, active_producers) = match found {
            Err((code, why)) => (code, Some(why), Vec::new()),
            Ok(partition) => {
                let transactions = partition.log.producers().transactions();
                let producers =
                    partition.log.producers().newest().map(|(id, newest)| ProducerState {
                        producer_id: id.0,
                        producer_epoch: i32::from(newest.epoch),
                        last_sequence: newest.last_sequence.unwrap_or(-1),
                        last_timestamp: newest.timestamp.0,
                        coordinator_epoch: transactions
                            .last_marker_of(id)
                            .map_or(-1, |last| last.coordinator_epoch),
                        current_txn_start_offset: transactions
                            .open_of(id)
                            .map_or(-1, |open| open.first_offset.0),
                    });
                (ErrorCode::NONE, None, producers.collect())
            }
        };
        PartitionResponse { partition_index, error_code, error_message, active_producers }
    }
}
