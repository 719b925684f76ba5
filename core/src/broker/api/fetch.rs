//! Fetch: an answer from memory and disk. With too few bytes, the fetch is parked until its
//! partitions advance.

use crate::broker::authorization::fetch_topics::FetchTopics;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::fetch_reads;
use crate::broker::partitions::logs::Logs;
use crate::broker::reply::reply;
use crate::broker::request_context::RequestContext;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::delayed_fetches;
use crate::broker::waiting::fetch_sessions::{Fetcher, Room, TopicNaming};
use crate::broker::waiting::state::DelayedRequests;
use crate::wire::ErrorCode;
use crate::wire::messages::fetch::{FetchRequest, FetchResponse};

/// Handles a fetch request.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    logs: &mut Logs,
    waiting: &mut DelayedRequests,
    mut request: FetchRequest,
) {
    let from = Fetcher { conn: context.to.connection(), user: context.client.user.as_deref() };

    if let Some(parked) = waiting.fetches.sessions.waiting(from, request.session_id) {
        // The client no longer waits for the parked fetch of this session. The new request
        // follows after it.
        delayed_fetches::answer_fetch_now(metadata, logs, waiting, context.step, parked);
    }
    let room = Room {
        slots: metadata.config().fetch_session_slots,
        partitions: metadata.bounds().session_partitions,
    };
    let naming =
        if context.version_flags.fetch_topic_ids { TopicNaming::ById } else { TopicNaming::ByName };
    let session = refuse(&request).map_or(Ok(()), Err).and_then(|()| {
        waiting.fetches.sessions.take_up(context.step.now, from, &mut request, naming, room)
    });
    refuse_evicted_fetch(metadata, logs, waiting, context.step);

    let session = match session {
        Ok(session) => session,
        Err(error_code) => {
            return context
                .reply(metadata, FetchResponse { error_code, ..Default::default() }.into());
        }
    };
    let plan = fetch_reads::plan(
        metadata,
        logs,
        waiting,
        &FetchTopics::of(metadata, context.step, context.client, context.version_flags),
        &request,
        session,
    );
    delayed_fetches::reply_or_park(context, metadata, logs, waiting, request, session, plan);
}

/// Answers a parked fetch that has lost its session, so that its client names all partitions
/// again. No record would wake it.
fn refuse_evicted_fetch(
    metadata: &Metadata,
    logs: &mut Logs,
    waiting: &mut DelayedRequests,
    step: &mut StepContext,
) {
    let Some(to) = waiting
        .fetches
        .sessions
        .take_evicted()
        .and_then(|id| delayed_fetches::unpark(logs, waiting, id))
    else {
        return;
    };

    let error_code = ErrorCode::FETCH_SESSION_ID_NOT_FOUND;
    reply(metadata, step, to, FetchResponse { error_code, ..Default::default() }.into());
}

/// Returns an error if the request is refused as a whole.
fn refuse(request: &FetchRequest) -> Option<ErrorCode> {
    let replica = request.replica_id.max(request.replica_state.replica_id);
    // A client that claims to be a follower could advance the high watermark (CVE-2018-1288);
    // brokers have their own port.
    (replica >= 0).then_some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED)
}
