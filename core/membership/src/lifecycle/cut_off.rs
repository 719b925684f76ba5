//! A broker that no controller answers refuses the partitions that others may lead by now, and
//! sends its clients to other brokers.
//!
//! Clients ask for metadata on the connections that they have, and try another broker only when one
//! is closed. But all brokers may be without a quorum. So a client gets answers for a moment, and
//! its connection is closed if it then asks again.

use std::time::Duration;

use quipu_metadata::Metadata;
use quipu_protocol::wire::Request as Api;
use quipu_replicas::{MetadataStore, Replicas};
use quipu_step::interface::{HeldRequest, Request};
use quipu_step::step_context::StepContext;

use crate::lifecycle::Lifecycle;
use crate::{Event, Membership, forwarding};

/// How long a connection gets answers from stale metadata, in milliseconds.
const ANSWERED_MS: i64 = 2_000;

/// The reasons for closing a client's connection.
const CUT_OFF: &str = "no controller answers this broker, so the client should ask another one";
const STILL_STARTING: &str = "this broker is still starting, so the client should ask another one";

/// Notes whether a controller answers, and which followers fetch. It runs with each heartbeat.
pub(crate) fn check(
    metadata: &Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
) {
    let now = step.now.mono;
    let patience = patience(metadata);

    let answered_at = *membership.lifecycle.answered_at.get_or_insert(now);
    if !metadata.is_ready() {
        membership.lifecycle.answered_at = None;
        if *membership.lifecycle.starting_since.get_or_insert(now) + 2 * patience <= now {
            close_held(membership, step);
        }
        return;
    }
    if now < membership.lifecycle.peers.after_grace(answered_at + patience) {
        return;
    }

    if !replicas.has_lost_contact() {
        step.warn(format!(
            "no controller has answered this broker for {} ms: it serves a partition only while \
             all in-sync followers fetch it. Check that a majority of the voters runs, and that \
             this broker reaches them",
            now.since(answered_at).as_millis()
        ));
    }

    let in_doubt = replicas.lose_contact(metadata, step, patience);
    membership.events.extend(in_doubt.map(Event::InDoubt));
    membership.events.push_back(Event::NoProducerIds);

    if replicas.is_cut_off() {
        forwarding::give_up_all(&mut membership.forwards, step);
    }
}

/// Closes the connections of the clients that wait for a start that takes long.
fn close_held(membership: &mut Membership, step: &mut StepContext) {
    membership.held.retain(|held| {
        if held.to.is_client() {
            step.close(held.to, STILL_STARTING);
        }
        !held.to.is_client()
    });
}

/// Notes that the active controller has answered a heartbeat of this run.
pub(crate) fn controller_answered(
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
) {
    membership.lifecycle.answered_at = Some(step.now.mono);

    if replicas.regain_contact() {
        step.info("a controller answers this broker again".to_owned());
        membership.lifecycle.stale_askers.clear();
        membership.events.push_back(Event::InDoubt(Vec::new()));
    }
}

/// Closes the connection of a request that any broker could answer, if this one is cut off and its
/// client has asked before. Returns whether it did.
#[inline]
pub(crate) fn sends_away(
    replicas: &Replicas,
    lifecycle: &mut Lifecycle,
    step: &mut StepContext,
    held: &HeldRequest,
) -> bool {
    let HeldRequest { to, request, .. } = held;
    if !replicas.is_cut_off() || !to.is_client() || !is_for_any_broker(request) {
        return false;
    }

    let now = step.now.mono;
    let first_asked = *lifecycle.stale_askers.entry(to.connection()).or_insert(now);
    let is_over = first_asked.after_ms(ANSWERED_MS) <= now;

    if is_over {
        step.close(*to, CUT_OFF);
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
