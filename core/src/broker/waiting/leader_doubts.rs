//! Deciding whether a request for leaders waits, because a link to one of them has broken.

use crate::broker::interface::Request;
use crate::broker::metadata::state::Metadata;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::delayed_metadata::{DOUBT_MS, TRUSTED_MS};
use crate::broker::waiting::held_request::HeldRequest;
use crate::broker::waiting::state::DelayedRequests;
use crate::ids::BrokerId;
use crate::wire::Request as Api;

/// Returns whether a request asks for leaders while one of them may be gone, and can wait for
/// its successor.
#[inline]
pub(crate) fn should_delay(
    waiting: &DelayedRequests,
    step: &StepContext,
    request: &Request,
    most_waiting: usize,
) -> bool {
    let asks = matches!(request, Request::Api(Api::Metadata(_) | Api::FindCoordinator(_)));

    asks && waiting.metadata.waiting.len() < most_waiting && names_lost_leader(waiting, step)
}

/// Keeps such a request until no broker is in doubt, or for a short time at most.
pub(crate) fn delay_metadata(waiting: &mut DelayedRequests, step: &StepContext, held: HeldRequest) {
    waiting.metadata.waiting.push_back((step.now.mono.after_ms(DOUBT_MS), held));
}

pub(crate) fn names_lost_leader(waiting: &DelayedRequests, step: &StepContext) -> bool {
    waiting.metadata.brokers.values().any(|since| since.after_ms(DOUBT_MS) > step.now.mono)
}

/// Notes that a broker may be gone, since the link to it broke.
pub(crate) fn leader_may_be_gone(
    metadata: &Metadata,
    waiting: &mut DelayedRequests,
    step: &StepContext,
    broker: BrokerId,
) {
    let leads = || metadata.image().partitions().any(|(_, _, state)| state.leader == Some(broker));
    if broker != metadata.me() && metadata.alive().contains_key(&broker) && leads() {
        let since = waiting.metadata.brokers.entry(broker).or_insert(step.now.mono);
        if since.after_ms(TRUSTED_MS) <= step.now.mono {
            *since = step.now.mono;
        }
    }
}
