//! When a produce request is acknowledged: once its records are on the leader's disk for `acks=1`,
//! or below the high watermark for `acks=all`, but no later than its timeout (Kafka:
//! `DelayedProduce`).

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::replication::leader_updates;
use crate::broker::reply::reply;
use crate::broker::request_context::RequestContext;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::delayed_answers::{AnswerId, AnswerPart};
use crate::broker::waiting::state::DelayedRequests;
use crate::caller::ReplyTo;
use crate::ids::{LogId, Offset};
use crate::log::Log;
use crate::quoted::quoted;
use crate::wire::ErrorCode;
use crate::wire::messages::produce::ProduceResponse;

/// The value of acks for every in-sync replica.
pub(super) const ALL: i16 = -1;

/// What a response waits for.
pub(super) struct Waits {
    pub(super) answer: AnswerId,
    pub(super) acks: i16,
    pub(super) timeout_ms: i64,
    /// Each appended batch: its log, its end offset, and its place in the response.
    pub(super) batches: Vec<(LogId, Offset, AnswerPart)>,
}

/// Answers a produce request as its `acks` asks for. With acks=0 there is no response.
pub(super) fn acknowledge(
    context: RequestContext,
    metadata: &Metadata,
    logs: &mut Logs,
    waiting: &mut DelayedRequests,
    response: ProduceResponse,
    mut waits: Waits,
) {
    let RequestContext { step, to, .. } = context;
    if waits.acks == 0 {
        return close_on_error(step, to, &response);
    }

    // Only a late answer slows a producer down. Otherwise the followers would fall behind until
    // they leave the ISR.
    let is_overloaded = |(log, ..): &(LogId, _, _)| {
        leader_updates::is_overloaded(metadata, logs, step.now.mono, *log)
    };
    if waits.acks == 1 && waits.batches.iter().any(is_overloaded) {
        waits.acks = ALL;
    }

    answer_when_durable(metadata, logs, waiting, step, to, response, waits);
}

/// Answers once the batches are durable: with acks=1 on this broker's disk, with acks=all on
/// every in-sync replica's.
fn answer_when_durable(
    metadata: &Metadata,
    logs: &mut Logs,
    waiting: &mut DelayedRequests,
    step: &mut StepContext,
    to: ReplyTo,
    response: ProduceResponse,
    waits: Waits,
) {
    let Waits { answer, acks, timeout_ms, batches } = waits;
    let far = |log: &Log| if acks == ALL { log.high_watermark() } else { log.flushed() };
    let missing: Vec<_> =
        batches.into_iter().filter(|(log, end, _)| far(&logs.partitions[log].log) < *end).collect();
    if missing.is_empty() {
        return reply(metadata, step, to, response.into());
    }

    let parts = missing.len();
    for (log, _, part) in missing {
        // A duplicate may end below the offsets that others already wait for. It waits for no
        // less than they do.
        let partition = logs.partitions.get_mut(&log).expect("it was appended to");
        let end = partition.log.end();

        if acks == ALL {
            partition.waiters.push(end, part)
        } else {
            partition.local.push(end, part)
        }
    }

    let deadline = step.now.mono.after_ms(timeout_ms);
    waiting.answers.wait(answer, to, response.into(), parts, Some(deadline));
}

/// Closes the connection if a partition failed: a produce request with acks=0 has no response that
/// could contain the error.
fn close_on_error(step: &mut StepContext, to: ReplyTo, response: &ProduceResponse) {
    let results = response
        .responses
        .iter()
        .flat_map(|t| t.partition_responses.iter().map(move |p| (&t.name, p)));

    if let Some((topic, failed)) =
        results.into_iter().find(|(_, p)| p.error_code != ErrorCode::NONE)
    {
        let why = failed.error_message.as_deref().unwrap_or(failed.error_code.message());
        step.close(
            to,
            format!("a produce with acks=0 to {}-{} failed: {why}", quoted(topic), failed.index),
        );
    }
}
