//! Completing the answers that wait: each is sent once all its parts are done or have failed.

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::{DecisionAnswer, Logs};
use crate::broker::reply::reply;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::delayed_answers::{AnswerId, AnswerPart, Pending};
use crate::broker::waiting::state::DelayedRequests;
use crate::ids::{LogId, Offset};
use crate::wire::messages::write_txn_markers::WriteTxnMarkersResponse;
use crate::wire::{ErrorCode, Response};

/// Answers a deletion with errors, since the disk of this broker could not store the new log
/// start offsets.
pub(crate) fn deletion_failed(
    metadata: &Metadata,
    waiting: &mut DelayedRequests,
    step: &mut StepContext,
    answer: AnswerId,
) {
    let Some(Pending { to, mut response, .. }) = waiting.answers.take(answer) else { return };
    if let Response::DeleteRecords(response) = &mut response {
        for slot in response.topics.iter_mut().flat_map(|t| &mut t.partitions) {
            if slot.error_code.is_none() {
                (slot.error_code, slot.low_watermark) = (ErrorCode::KAFKA_STORAGE_ERROR, -1);
            }
        }
    }

    reply(metadata, step, to, response);
}

/// Completes the answers that wait for the low watermark `low` of a partition that this broker
/// leads.
pub(crate) fn deleted(
    metadata: &Metadata,
    logs: &mut Logs,
    waiting: &mut DelayedRequests,
    step: &mut StepContext,
    log: LogId,
    low: Offset,
) {
    while let Some(part) = logs.partitions.get_mut(&log).and_then(|p| p.deleting.pop(low)) {
        if let Some(Pending { response: Response::DeleteRecords(response), .. }) =
            waiting.answers.get_mut(part.answer)
        {
            response.topics[part.topic].partitions[part.partition].low_watermark = low.0;
        }
        part_is_done(metadata, waiting, step, part);
    }
}

/// Replaces a response that reports something that was not committed. Returns `None` if it is not
/// from a coordinator, and not about markers.
pub(crate) fn taken_back(response: Response, error: ErrorCode) -> Option<Response> {
    match response {
        Response::InitProducerId(_)
        | Response::AddPartitionsToTxn(_)
        | Response::AddOffsetsToTxn(_)
        | Response::EndTxn(_)
        | Response::DescribeTransactions(_)
        | Response::ListTransactions(_) => crate::transaction::taken_back(response, error),
        Response::WriteTxnMarkers(markers) => Some(markers_not_written(markers).into()),
        of_groups => crate::group::taken_back(of_groups, error),
    }
}

/// Lets an answer wait until its decision is committed.
pub(crate) fn answer_once_committed(
    logs: &mut Logs,
    waiting: &mut DelayedRequests,
    decided: DecisionAnswer,
) {
    let DecisionAnswer { to, response, end } = decided;
    let answer = waiting.answers.reserve();
    logs.wait_at(LogId::METADATA, end, AnswerPart { answer, topic: 0, partition: 0 });
    waiting.answers.wait(answer, to, response, 1, None);
}

pub(crate) fn part_is_done(
    metadata: &Metadata,
    waiting: &mut DelayedRequests,
    step: &mut StepContext,
    part: AnswerPart,
) {
    if let Some(Pending { to, response, .. }) = waiting.answers.part_is_done(part.answer) {
        reply(metadata, step, to, response);
    }
}

/// Handles a part of an answer that will never be complete. Responses to produce and
/// DeleteRecords requests contain the error. Clients of a group are told to look up its
/// coordinator. Other responses have no field for the error, so the connection is closed, and
/// the client finds out by asking again.
pub(crate) fn part_failed(
    metadata: &Metadata,
    logs: &Logs,
    waiting: &mut DelayedRequests,
    step: &mut StepContext,
    part: AnswerPart,
    code: ErrorCode,
    why: &str,
) {
    let Some(pending) = waiting.answers.get_mut(part.answer) else { return };
    if let Response::Produce(response) = &mut pending.response {
        let slot = &mut response.responses[part.topic].partition_responses[part.partition];
        slot.error_code = code;
        slot.error_message = Some(why.to_string());

        // The offset is kept if the batch may still be in the log: it tells the client so, as
        // Kafka's DelayedProduce does.
        if code != ErrorCode::NOT_LEADER_OR_FOLLOWER {
            slot.base_offset = -1;
        }

        part_is_done(metadata, waiting, step, part);
    } else if let Response::DeleteRecords(response) = &mut pending.response {
        if logs.is_dead() {
            return deletion_failed(metadata, waiting, step, part.answer);
        }
        let slot = &mut response.topics[part.topic].partitions[part.partition];
        (slot.error_code, slot.low_watermark) = (code, -1);
        part_is_done(metadata, waiting, step, part);
    } else if let Some(Pending { to, response, .. }) = waiting.answers.take(part.answer) {
        let key = response.key();
        match taken_back(response, ErrorCode::NOT_COORDINATOR) {
            Some(refusal) => reply(metadata, step, to, refusal),

            None => step.close(to, format!("a {} request cannot be answered: {why}", key.name())),
        }
    }
}

/// The coordinator of the transaction sends all markers again. Those that were written are not
/// written twice.
fn markers_not_written(mut response: WriteTxnMarkersResponse) -> WriteTxnMarkersResponse {
    let topics = response.markers.iter_mut().flat_map(|marker| &mut marker.topics);
    for partition in topics.flat_map(|topic| &mut topic.partitions) {
        partition.error_code = ErrorCode::NOT_LEADER_OR_FOLLOWER;
    }
    response
}
