//! When a produce request is acknowledged: once its records are on the leader's disk for `acks=1`,
//! or below the high watermark for `acks=all`, but no later than its timeout (Kafka:
//! `DelayedProduce`).

use quipu_base::caller::ReplyTo;
use quipu_log::log::Log;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::produce::ProduceResponse;
use quipu_step::reply::reply;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;

use crate::Replicas;
use crate::replication::leader_updates;
use crate::waiting::delayed_answers::{AnswerId, AnswerPart};

/// The value of acks for every in-sync replica.
pub(crate) const ALL: i16 = -1;

/// What a response waits for.
pub(crate) struct Waits {
    pub(crate) answer: AnswerId,
    pub(crate) acks: i16,
    pub(crate) timeout_ms: i64,
    /// Each appended batch: its log, its end offset, and its place in the response.
    pub(crate) batches: Vec<(LogId, Offset, AnswerPart)>,
}

/// Answers a produce request as its `acks` asks for. With acks=0 there is no response.
pub(crate) fn acknowledge(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    response: ProduceResponse,
    waits: Waits,
) {
    let RequestContext { step, to, .. } = context;
    let Waits { answer, mut acks, timeout_ms, batches } = waits;
    if acks == 0 {
        return close_on_error(step, to, &response);
    }

    // Only a late answer slows a producer down. Otherwise the followers would fall behind until
    // they leave the ISR.
    let is_overloaded = |(log, ..): &(LogId, _, _)| {
        leader_updates::is_overloaded(metadata, replicas, step.now.mono, *log)
    };
    if acks == 1 && batches.iter().any(is_overloaded) {
        acks = ALL;
    }

    let far = |log: &Log| if acks == ALL { log.high_watermark() } else { log.flushed() };
    let missing: Vec<_> = batches
        .into_iter()
        .filter(|(log, end, _)| far(&replicas.partitions[log].log) < *end)
        .collect();
    if missing.is_empty() {
        return reply(metadata, step, to, response.into());
    }

    let parts = missing.len();
    for (log, _, part) in missing {
        // A duplicate may end below the offsets that others already wait for. It waits for no
        // less than they do.
        let partition = replicas.partitions.get_mut(&log).expect("it was appended to");
        let end = partition.log.end();

        if acks == ALL {
            partition.waiters.push(end, part)
        } else {
            partition.local.push(end, part)
        }
    }

    let deadline = step.now.mono.after_ms(timeout_ms);
    replicas.answers.wait(answer, to, response.into(), parts, Some(deadline));
}

/// Closes the connection if a partition failed: a produce request with acks=0 has no response that
/// could contain the error.
fn close_on_error(step: &mut StepContext, to: ReplyTo, response: &ProduceResponse) {
    let mut results = response
        .responses
        .iter()
        .flat_map(|t| t.partition_responses.iter().map(move |p| (&t.name, p)));

    if let Some((topic, failed)) = results.find(|(_, p)| p.error_code != ErrorCode::NONE) {
        let why = failed.error_message.as_deref().unwrap_or(failed.error_code.message());
        step.close(
            to,
            format!("a produce with acks=0 to {}-{} failed: {why}", quoted(topic), failed.index),
        );
    }
}
