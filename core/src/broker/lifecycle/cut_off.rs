//! A broker that no controller answers refuses the partitions that others may lead by now, and
//! sends its clients to other brokers.
//!
//! Clients ask for metadata on the connections that they have, and try another broker only when one
//! is closed. But all brokers may be without a quorum. So a client gets answers for a moment, and
//! its connection is closed if it then asks again.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::broker::coordinators::state_topic::StateTopic;
use crate::broker::interface::Request;
use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::leader_check::IN_DOUBT;
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::lost_contact::LostContact;
use crate::broker::partitions::roles;
use crate::broker::parts::Parts;
use crate::broker::peers::forwarding;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::state::DelayedRequests;
use crate::broker::waiting::{completion, delayed_fetches};
use crate::caller::ReplyTo;
use crate::ids::LogId;
use crate::wire::{ErrorCode, Request as Api};

/// How long a connection gets answers from stale metadata, in milliseconds.
const ANSWERED_MS: i64 = 2_000;

/// The reasons for closing a client's connection.
const CUT_OFF: &str = "no controller answers this broker, so the client should ask another one";
const STILL_STARTING: &str = "this broker is still starting, so the client should ask another one";

/// Notes whether a controller answers, and which followers fetch. It runs with each heartbeat.
pub(crate) fn check(parts: &mut Parts, step: &mut StepContext) {
    let Parts { metadata, lifecycle, logs, replication, .. } = parts;
    let now = step.now.mono;
    let patience = patience(metadata);

    let answered_at = *lifecycle.answered_at.get_or_insert(now);
    if !logs.is_ready() {
        lifecycle.answered_at = None;
        if *lifecycle.starting_since.get_or_insert(now) + 2 * patience <= now {
            close_held(&mut parts.waiting, step);
        }
        return;
    }
    if now < lifecycle.after_grace(answered_at + patience) {
        return;
    }

    let followers = replication.serving.followers(now, patience);
    let present: BTreeSet<_> = followers.chain([metadata.me()]).collect();
    if logs.lost_contact.is_none() {
        step.warn(format!(
            "no controller has answered this broker for {} ms: it serves a partition only while \
             all in-sync followers fetch it. Check that a majority of the voters runs, and that \
             this broker reaches them",
            now.since(answered_at).as_millis()
        ));
    }

    if logs.lost_contact.as_ref().is_none_or(|before| before.present != present) {
        logs.lost_contact = Some(LostContact { present, has_doubts: false });
        refuse_partitions_in_doubt(parts, step);
    }
    parts.coordinators.give_up_producer_ids(&parts.metadata, step);

    if parts.logs.lost_contact.as_ref().is_some_and(LostContact::is_cut_off) {
        forwarding::give_up_all(&mut parts.forwards, step);
    }
}

/// Closes the connections of the clients that wait for a start that takes long.
fn close_held(waiting: &mut DelayedRequests, step: &mut StepContext) {
    waiting.held.retain(|held| {
        if held.to.is_client() {
            step.close(held.to, STILL_STARTING);
        }
        !held.to.is_client()
    });
}

/// Notes that the active controller has answered a heartbeat of this run.
pub(crate) fn controller_answered(parts: &mut Parts, step: &mut StepContext) {
    parts.lifecycle.answered_at = Some(step.now.mono);

    if parts.logs.lost_contact.take().is_some() {
        step.info("a controller answers this broker again".to_owned());
        parts.lifecycle.stale_askers.clear();
        suspend_shards(parts, &[]);
    }
}

/// Closes the connection of a request that any broker could answer, if this one is cut off and its
/// client has asked before. Returns whether it did.
#[inline]
pub(crate) fn sends_away(
    lifecycle: &mut Lifecycle,
    logs: &Logs,
    step: &mut StepContext,
    to: ReplyTo,
    request: &Request,
) -> bool {
    if !logs.lost_contact.as_ref().is_some_and(LostContact::is_cut_off)
        || !to.is_client()
        || !is_for_any_broker(request)
    {
        return false;
    }

    let now = step.now.mono;
    let first_asked = *lifecycle.stale_askers.entry(to.connection()).or_insert(now);
    let is_over = first_asked.after_ms(ANSWERED_MS) <= now;

    if is_over {
        step.close(to, CUT_OFF);
    }
    is_over
}

fn is_for_any_broker(request: &Request) -> bool {
    match request {
        Request::Api(Api::Metadata(_) | Api::FindCoordinator(_)) => true,
        Request::Api(Api::InitProducerId(request)) => request.transactional_id.is_none(),
        Request::Api(_) | Request::Produce(_) | Request::Telemetry(_) => false,
    }
}

/// Returns how long a broker waits for a controller: longer than a change of controllers takes.
fn patience(metadata: &Metadata) -> Duration {
    let config = metadata.config();
    let election_ms = config.quorum.fetch_timeout_ms + 2 * config.quorum.election_timeout_ms;

    Duration::from_millis(config.cluster.session_ms.unsigned_abs() + election_ms)
}

/// Answers the requests that wait at partitions in doubt, since nothing can be committed there.
fn refuse_partitions_in_doubt(parts: &mut Parts, step: &mut StepContext) {
    let Parts { metadata, logs, waiting, .. } = parts;
    let in_doubt = logs.partitions.iter().filter(|(_, partition)| logs.is_in_doubt(partition));
    let in_doubt: Vec<LogId> =
        in_doubt.map(|(log, _)| *log).filter(|log| *log != LogId::METADATA).collect();

    if let Some(lost) = &mut logs.lost_contact {
        lost.has_doubts = !in_doubt.is_empty();
    }

    for log in &in_doubt {
        let Some(partition) = logs.partitions.get_mut(log) else { continue };
        let (answers, fetches) = roles::who_waits(partition, step.now.mono, &mut logs.gaps);

        for part in answers {
            let code = ErrorCode::NOT_LEADER_OR_FOLLOWER;
            completion::part_failed(metadata, logs, waiting, step, part, code, IN_DOUBT);
        }
        for fetch in fetches {
            delayed_fetches::answer_fetch_now(metadata, logs, waiting, step, fetch);
        }
    }
    suspend_shards(parts, &in_doubt);
}

/// Lets the coordinators refuse the requests for shards in doubt, and serve all others.
fn suspend_shards(parts: &mut Parts, in_doubt: &[LogId]) {
    for topic in StateTopic::ALL {
        let id = parts.metadata.image().topic(topic.name()).map(|topic| topic.id);
        let shards = in_doubt.iter().filter(|log| Some(log.topic) == id).map(|log| log.partition);

        parts.coordinators.of(topic).shard_logs().suspend(shards.collect());
    }
}
