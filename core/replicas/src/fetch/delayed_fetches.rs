//! Completing parked fetches, with work in proportion to the change that wakes them.
//!
//! The first change plans the whole response, which is enough for most fetches. One that waits on
//! for `min_bytes` then keeps the bytes of each partition, and is planned again only once their sum
//! may be enough.

use std::sync::Arc;

use quipu_metadata::Metadata;
use quipu_protocol::ids::LogId;
use quipu_protocol::wire::Response;
use quipu_protocol::wire::messages::fetch::FetchRequest;
use quipu_step::authorization::fetch_topics::FetchTopics;
use quipu_step::reply::reply;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;

use crate::Replicas;
use crate::fetch::fetch_id::FetchId;
use crate::fetch::fetch_reads::{self, Plan, Reader};
use crate::fetch::fetch_sessions::SessionId;
use crate::fetch::parked_fetch_table::{Available, Parked};

/// The longest that a fetch may wait, whatever its `max_wait_ms`.
const MAX_WAIT_MS: i64 = 300_000;

/// Answers a fetch if it has `min_bytes`, or parks it until it has, for at most `max_wait_ms`.
pub(crate) fn reply_or_park(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    request: FetchRequest,
    session: Option<SessionId>,
    plan: Plan,
) {
    let wait_ms = i64::from(request.max_wait_ms).min(MAX_WAIT_MS);
    if plan.is_enough(&request) || wait_ms <= 0 || plan.logs.is_empty() {
        return context.reply(metadata, respond(replicas, session, plan));
    }
    let id = replicas.fetches.park(Parked {
        to: context.to,
        from: Arc::clone(context.client),
        request,
        session,
        version_flags: context.version_flags,
        logs: plan.logs.clone(),
        available: None,
        deadline: context.step.now.mono.after_ms(wait_ms),
    });
    for log in plan.logs {
        let partition =
            replicas.partitions.get_mut(&log).expect("a fetch parks at partitions that are here");
        partition.parked.insert(id);
    }
}

/// Answers the fetches parked at a log that has advanced, if they have enough bytes now.
pub(crate) fn wake_fetches(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
) {
    let Some(partition) = replicas.partitions.get(&log) else { return };
    let ids: Vec<FetchId> = partition.parked.iter().copied().collect();

    for id in ids {
        if !may_have_enough(metadata, replicas, id, log) {
            continue;
        }

        let Some(parked) = replicas.fetches.get(id) else { continue };
        let topics = FetchTopics::of(metadata, step, &parked.from, parked.version_flags);
        let plan = fetch_reads::plan(metadata, replicas, &topics, &parked.request, parked.session);

        if plan.is_enough(&parked.request) {
            answer_fetch(metadata, replicas, step, id, plan);
        } else if parked.available.is_none() {
            count_available(metadata, replicas, id);
        }
    }
}

/// Returns the response of a plan, and notes it in the session.
#[inline]
fn respond(replicas: &mut Replicas, session: Option<SessionId>, plan: Plan) -> Response {
    let mut response = plan.response;
    response.session_id =
        session.map_or(0, |session| replicas.fetches.sessions.response_sent(session, &response));
    response.into()
}

/// Answers a fetch with the records that are available, because it has timed out or its
/// partition is no longer served.
pub(crate) fn answer_fetch_now(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    id: FetchId,
) {
    let Some(parked) = replicas.fetches.get(id) else { return };
    let topics = FetchTopics::of(metadata, step, &parked.from, parked.version_flags);
    let plan = fetch_reads::plan(metadata, replicas, &topics, &parked.request, parked.session);
    answer_fetch(metadata, replicas, step, id, plan);
}

/// Removes a parked fetch from its partitions, and returns it.
pub(crate) fn unpark(replicas: &mut Replicas, id: FetchId) -> Option<Parked> {
    let parked = replicas.fetches.take(id)?;

    for log in &parked.logs {
        if let Some(partition) = replicas.partitions.get_mut(log) {
            partition.parked.remove(&id);
        }
    }

    Some(parked)
}

/// Counts the bytes of one partition of a parked fetch again. Returns false if the fetch must
/// wait on.
fn may_have_enough(metadata: &Metadata, replicas: &mut Replicas, id: FetchId, log: LogId) -> bool {
    let Some(parked) = replicas.fetches.get_mut(id) else { return false };
    let Some(mut available) = parked.available.take() else { return true };
    let min_bytes = parked.request.min_bytes.max(0) as u64;

    if let Some(parked) = replicas.fetches.get(id) {
        let reader = Reader::of(&parked.request, parked.version_flags);
        available.count(log, |asked| {
            fetch_reads::available_bytes(metadata, replicas, asked, log, reader)
        });
    }

    let has_enough = available.bytes() >= min_bytes;
    if let Some(parked) = replicas.fetches.get_mut(id) {
        parked.available = Some(available);
    }
    has_enough
}

fn count_available(metadata: &Metadata, replicas: &mut Replicas, id: FetchId) {
    let Some(parked) = replicas.fetches.get(id) else { return };
    let reader = Reader::of(&parked.request, parked.version_flags);
    let mut available = Available::default();

    // A fetch is parked only if all of its partitions were found, so both lists have the same
    // order.
    for (log, asked) in
        parked.logs.iter().zip(fetch_reads::asked(replicas, &parked.request, parked.session))
    {
        let bytes = fetch_reads::available_bytes(metadata, replicas, asked.partition, *log, reader);
        available.add(*log, asked.partition, bytes);
    }

    if let Some(parked) = replicas.fetches.get_mut(id) {
        parked.available = Some(available);
    }
}

fn answer_fetch(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    id: FetchId,
    plan: Plan,
) {
    if let Some(parked) = unpark(replicas, id) {
        reply(metadata, step, parked.to, respond(replicas, parked.session, plan));
    }
}
