//! Fetch: an answer from memory and disk. With too few bytes, the fetch is parked until its
//! partitions advance.

use quipu_metadata::Metadata;
use quipu_protocol::wire::messages::fetch::{FetchRequest, FetchResponse};
use quipu_protocol::wire::{ErrorCode, Response};
use quipu_step::authorization::fetch_topics::FetchTopics;
use quipu_step::reply::reply;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;

use crate::Replicas;
use crate::fetch::fetch_sessions::{Fetcher, Room, TopicNaming};
use crate::fetch::{delayed_fetches, fetch_reads};

/// Handles a fetch request.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    mut request: FetchRequest,
) {
    let from = Fetcher { conn: context.to.connection(), user: context.client.user.as_deref() };

    if let Some(parked) = replicas.fetches.sessions.waiting(from, request.session_id) {
        // The client no longer waits for the parked fetch of this session. The new request
        // follows after it.
        delayed_fetches::answer_fetch_now(metadata, replicas, context.step, parked);
    }

    // A client that claims to be a follower could advance the high watermark (CVE-2018-1288);
    // brokers have their own port.
    if request.replica_id.max(request.replica_state.replica_id) >= 0 {
        return context.reply(metadata, refusal(ErrorCode::CLUSTER_AUTHORIZATION_FAILED));
    }

    let room = Room {
        slots: metadata.config().fetch_session_slots,
        partitions: metadata.bounds().session_partitions,
    };
    let naming =
        if context.version_flags.fetch_topic_ids { TopicNaming::ById } else { TopicNaming::ByName };
    let session =
        replicas.fetches.sessions.take_up(context.step.now, from, &mut request, naming, room);
    refuse_evicted_fetch(metadata, replicas, context.step);

    let session = match session {
        Ok(session) => session,
        Err(error_code) => return context.reply(metadata, refusal(error_code)),
    };
    let topics = FetchTopics::of(metadata, context.step, context.client, context.version_flags);
    let plan = fetch_reads::plan(metadata, replicas, &topics, &request, session);
    delayed_fetches::reply_or_park(context, metadata, replicas, request, session, plan);
}

/// Answers a parked fetch that has lost its session, so that its client names all partitions
/// again. No record would wake it.
fn refuse_evicted_fetch(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext) {
    if let Some(id) = replicas.fetches.sessions.take_evicted()
        && let Some(parked) = delayed_fetches::unpark(replicas, id)
    {
        reply(metadata, step, parked.to, refusal(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
    }
}

fn refusal(error_code: ErrorCode) -> Response {
    FetchResponse { error_code, ..Default::default() }.into()
}
