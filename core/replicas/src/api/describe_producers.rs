//! DescribeProducers: the producers that a replica knows, each with its last sequence number
//! (KIP-664).

use quipu_base::topic_names;
use quipu_metadata::Metadata;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, PartitionResponse, ProducerState,
    TopicResponse,
};
use quipu_step::request_context::RequestContext;

use crate::Replicas;

/// Handles DescribeProducers.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &Replicas,
    request: DescribeProducersRequest,
) {
    let mut response = DescribeProducersResponse::default();
    for topic in request.topics {
        let partitions = topic
            .partition_indexes
            .iter()
            .map(|index| producers_of(metadata, replicas, &topic.name, *index))
            .collect();
        response.topics.push(TopicResponse { name: topic.name, partitions });
    }

    context.reply(metadata, response.into());
}

/// Returns the producers that a replica knows, whether it leads or follows (Kafka:
/// `ReplicaManager.activeProducerState`).
fn producers_of(
    metadata: &Metadata,
    replicas: &Replicas,
    topic: &str,
    partition_index: i32,
) -> PartitionResponse {
    let known = match topic_names::refuse(topic) {
        Some(why) => Err((ErrorCode::INVALID_TOPIC_EXCEPTION, why)),
        None => metadata
            .log_of(topic, partition_index)
            .map_err(|code| (code, code.message().to_string())),
    };

    let found = known.and_then(|log| replicas.readable(metadata, log));
    let (error_code, error_message, active_producers) = match found {
        Err((code, why)) => (code, Some(why), Vec::new()),
        Ok(partition) => {
            let transactions = partition.log.producers().transactions();
            let producers = partition.log.producers().newest().map(|(id, newest)| ProducerState {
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
