//! WriteTxnMarkers: the end of a transaction is written to its partitions. The request comes from
//! the transaction's coordinator, or from an operator who aborts a transaction that hangs.

use std::collections::BTreeMap;

use crate::broker::coordinators::state_topic::StateTopic;
use crate::broker::parts::Parts;
use crate::broker::peers::pending_requests::PATIENCE_MS;
use crate::broker::request_context::RequestContext;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::delayed_answers::AnswerPart;
use crate::cluster::features::FeatureLevel;
use crate::ids::{LogId, Offset, ProducerId};
use crate::producer_state::transactions::MarkerCheck;
use crate::record::commit_link::CommitLink;
use crate::record::control::{Marker, Outcome};
use crate::replica::Role;
use crate::wire::ErrorCode;
use crate::wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};

/// Handles WriteTxnMarkers. The response waits until the markers are committed.
pub(crate) fn handle(
    context: RequestContext,
    parts: &mut Parts,
    request: WriteTxnMarkersRequest,
    links: &[(LogId, CommitLink)],
) {
    let links = BTreeMap::from_iter(links.iter().copied());
    let answer = parts.waiting.answers.reserve();
    let mut response = WriteTxnMarkersResponse::default();
    let mut waits = Vec::new();

    for marker in request.markers {
        let parsed = parse(&marker);
        let raises_epoch = marker.transaction_version >= 2;
        let mut topics = Vec::new();

        for topic in marker.topics {
            let write = |index: i32| {
                let written = write_marker(
                    parts,
                    context.step,
                    &topic.name,
                    index,
                    parsed,
                    raises_epoch,
                    &links,
                );
                waits.extend(written.ok());
                let error_code = written.err().unwrap_or(ErrorCode::NONE);
                WritableTxnMarkerPartitionResult { partition_index: index, error_code }
            };

            let partitions = topic.partition_indexes.into_iter().map(write).collect();
            topics.push(WritableTxnMarkerTopicResult { name: topic.name, partitions });
        }

        response.markers.push(WritableTxnMarkerResult { producer_id: marker.producer_id, topics });
    }

    waits.retain(|(log, end)| parts.logs.partitions[log].log.high_watermark() < *end);
    if waits.is_empty() {
        return context.reply(&parts.metadata, response.into());
    }

    let deadline = context.step.now.mono.after_ms(PATIENCE_MS);
    parts.waiting.answers.wait(answer, context.to, response.into(), waits.len(), Some(deadline));
    for (log, end) in waits {
        parts.logs.wait_at(log, end, AnswerPart { answer, topic: 0, partition: 0 });
    }
}

/// Appends a marker to a partition. Returns the log, and the offset up to which it must be
/// committed.
fn write_marker(
    parts: &mut Parts,
    step: &mut StepContext,
    topic: &str,
    index: i32,
    marker: Marker,
    raises_epoch: bool,
    links: &BTreeMap<LogId, CommitLink>,
) -> Result<(LogId, Offset), ErrorCode> {
    let Parts { metadata, logs, coordinators, .. } = parts;

    if marker.producer_id.0 < 0 || marker.producer_epoch < 0 {
        return Err(ErrorCode::INVALID_REQUEST);
    }

    let log = metadata.log_of(topic, index)?;
    let min_isr = metadata.min_isr(log);
    let partition = logs.usable(metadata, log).map_err(|(code, _)| code)?;

    if let Role::Leads(leading) = &partition.role {
        leading.check_isr(min_isr).map_err(|_| ErrorCode::NOT_ENOUGH_REPLICAS)?;
    }

    let shards = StateTopic::named(topic).filter(|of| metadata.shard_log(*of, index).is_some());
    if let Some(topic) = shards {
        coordinators.check_shard(topic, index)?;
    }

    match partition.log.producers().check_marker(&marker, raises_epoch) {
        MarkerCheck::Next => {}
        // The first marker may not be committed yet.
        MarkerCheck::Repeated => return Ok((log, partition.log.end())),
        MarkerCheck::Fenced { .. } => return Err(ErrorCode::INVALID_PRODUCER_EPOCH),
        MarkerCheck::CoordinatorFenced { .. } => {
            return Err(ErrorCode::TRANSACTION_COORDINATOR_FENCED);
        }
    }

    // Only the index of aborted transactions is built from the headers of markers.
    let is_plain =
        marker.outcome == Outcome::Commit && metadata.has_feature(FeatureLevel::PLAIN_BATCHES);
    let now = step.corrected_wall.unwrap_or(step.now.wall);
    let batch = match links.get(&log) {
        Some(link) => marker.build_linked(now, link),
        None if is_plain => marker.build(now),
        None => partition.log.marker(marker, now),
    };

    let end = logs.append(metadata, step, log, batch).end;
    if let Some(topic) = shards {
        coordinators.transaction_ended(topic, index, &marker, end);
    }

    Ok((log, end))
}

fn parse(marker: &WritableTxnMarker) -> Marker {
    Marker {
        producer_id: ProducerId(marker.producer_id),
        producer_epoch: marker.producer_epoch,
        coordinator_epoch: marker.coordinator_epoch,
        outcome: if marker.transaction_result { Outcome::Commit } else { Outcome::Abort },
        ends: None,
    }
}
