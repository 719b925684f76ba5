//! OffsetForLeaderEpoch (KIP-320): the end offset of a leader epoch.

use quipu_metadata::Metadata;
use quipu_protocol::ids::LeaderEpoch;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
    OffsetForLeaderPartition, OffsetForLeaderTopicResult,
};
use quipu_step::request_context::RequestContext;

use crate::{Replicas, leader_check};

/// Handles OffsetForLeaderEpoch (KIP-320).
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &Replicas,
    request: OffsetForLeaderEpochRequest,
) {
    let mut response = OffsetForLeaderEpochResponse::default();
    for topic in request.topics {
        let partitions = topic
            .partitions
            .iter()
            .map(|asked| epoch_end(metadata, replicas, &topic.topic, asked))
            .collect();
        response.topics.push(OffsetForLeaderTopicResult { topic: topic.topic, partitions });
    }

    context.reply(metadata, response.into());
}

fn epoch_end(
    metadata: &Metadata,
    replicas: &Replicas,
    topic: &str,
    asked: &OffsetForLeaderPartition,
) -> EpochEndOffset {
    let found = metadata.log_of(topic, asked.partition).and_then(|log| {
        let partition =
            leader_check::led_in_epoch(metadata, replicas, log, asked.current_leader_epoch)?;
        // This is the log end offset and not the high watermark, as in Kafka: a new leader may
        // not know yet what was committed, and would tell a consumer that records it has read
        // are gone.
        let end = partition.log.end();
        Ok(partition.log.epochs().end_of(LeaderEpoch(asked.leader_epoch), partition.epoch, end))
    });

    let (error_code, end) = match found {
        Ok(end) => (ErrorCode::NONE, end),
        Err(code) => (code, None),
    };
    let (leader_epoch, end_offset) = end.map_or((-1, -1), |(epoch, offset)| (epoch.0, offset.0));

    EpochEndOffset { error_code, partition: asked.partition, leader_epoch, end_offset }
}
