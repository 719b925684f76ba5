//! Completing the answers that wait: each is sent once all its parts are done or have failed.

use quipu_base::caller::ReplyTo;
use quipu_log::replica::refused_batches::Gaps;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::{ErrorCode, Response};
use quipu_step::reply::reply;
use quipu_step::step_context::StepContext;

use crate::Replicas;
use crate::fetch::delayed_fetches;
use crate::fetch::fetch_id::FetchId;
use crate::replica::Replica;
use crate::waiting::delayed_answers::{AnswerId, AnswerPart, Pending};

/// Answers a deletion with errors, since the disk of this broker could not store the new log
/// start offsets.
pub(crate) fn deletion_failed(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    answer: AnswerId,
) {
    let Some(Pending { to, mut response, .. }) = replicas.answers.take(answer) else { return };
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
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    low: Offset,
) {
    while let Some(part) = replicas.partitions.get_mut(&log).and_then(|p| p.deleting.pop(low)) {
        if let Some(Pending { response: Response::DeleteRecords(response), .. }) =
            replicas.answers.get_mut(part.answer)
        {
            response.topics[part.topic].partitions[part.partition].low_watermark = low.0;
        }
        part_is_done(metadata, replicas, step, part.answer);
    }
}

pub(crate) fn part_is_done(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    answer: AnswerId,
) {
    if let Some(Pending { to, response, .. }) = replicas.answers.part_is_done(answer) {
        reply(metadata, step, to, response);
    }
}

/// Handles a part of an answer that will never be complete. Responses to produce and
/// DeleteRecords requests contain the error. Clients of a group are told to look up its
/// coordinator. Other responses have no field for the error, so the connection is closed, and
/// the client finds out by asking again.
fn part_failed(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    part: AnswerPart,
    code: ErrorCode,
    why: &str,
) {
    let Some(pending) = replicas.answers.get_mut(part.answer) else { return };
    if let Response::Produce(response) = &mut pending.response {
        let slot = &mut response.responses[part.topic].partition_responses[part.partition];
        slot.error_code = code;
        slot.error_message = Some(why.to_string());

        // The offset is kept if the batch may still be in the log: it tells the client so, as
        // Kafka's DelayedProduce does.
        if code != ErrorCode::NOT_LEADER_OR_FOLLOWER {
            slot.base_offset = -1;
        }

        part_is_done(metadata, replicas, step, part.answer);
    } else if let Response::DeleteRecords(response) = &mut pending.response {
        if metadata.is_dead() {
            return deletion_failed(metadata, replicas, step, part.answer);
        }
        let slot = &mut response.topics[part.topic].partitions[part.partition];
        (slot.error_code, slot.low_watermark) = (code, -1);
        part_is_done(metadata, replicas, step, part.answer);
    } else if let Some(Pending { to, response, take_back, .. }) = replicas.answers.take(part.answer)
    {
        let key = response.key();
        match take_back.and_then(|take_back| take_back(response, ErrorCode::NOT_COORDINATOR)) {
            Some(refusal) => reply(metadata, step, to, refusal),

            None => step.close(to, format!("a {} request cannot be answered: {why}", key.name())),
        }
    }
}

/// The requests that wait at a replica which cannot serve them any more.
pub(crate) struct WaitingRequests {
    pub(crate) answers: Vec<AnswerPart>,
    pub(crate) fetches: Vec<FetchId>,
}

impl WaitingRequests {
    /// Takes them from a replica. The batches that are not committed yet count as refused with a retriable error.
    pub(crate) fn take(replica: &mut Replica, now: Instant, gaps: &mut Gaps) -> WaitingRequests {
        let answers = replica.take_waiting();
        if !answers.is_empty() {
            gaps.lost(now, &replica.topic, &replica.log, replica.log.high_watermark());
        }

        WaitingRequests { answers, ..WaitingRequests::fetches_at(replica) }
    }

    /// Returns only the fetches.
    pub(crate) fn fetches_at(replica: &Replica) -> WaitingRequests {
        WaitingRequests { answers: Vec::new(), fetches: replica.parked.iter().copied().collect() }
    }

    /// Fails the answers with an error. The fetches get what a new fetch would get.
    pub(crate) fn refuse(
        self,
        metadata: &Metadata,
        replicas: &mut Replicas,
        step: &mut StepContext,
        code: ErrorCode,
        why: &str,
    ) {
        for part in self.answers {
            part_failed(metadata, replicas, step, part, code, why);
        }
        for fetch in self.fetches {
            delayed_fetches::answer_fetch_now(metadata, replicas, step, fetch);
        }
    }
}

impl Replicas {
    /// Returns the requests whose answers wait for a commit or for the disk.
    pub fn waiting_callers(&self) -> impl Iterator<Item = ReplyTo> {
        self.answers.callers()
    }
}
