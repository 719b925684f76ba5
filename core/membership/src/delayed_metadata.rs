//! Delayed answers about leaders: while a leader may be gone, a client that asks for it waits for a
//! moment.
//!
//! When a broker's process dies, the connections of its clients break together with those of the
//! other brokers. A client then asks another broker for the leader, sooner than any broker can know
//! the new one. If it is told the old leader, it waits before it asks again, for up to a second
//! (librdkafka) or several (franz-go), although another replica leads after some milliseconds. If
//! the answer comes a little later, the client goes on at once.
//!
//! For librdkafka, a broker also stays in the list of brokers while others take over from it. That
//! client closes a broker that is no longer listed, in a race with moving its partitions to the
//! next leader, and only recovers by a timer after up to a second.

use std::collections::{BTreeMap, VecDeque};

use quipu_metadata::Metadata;
use quipu_protocol::ids::{BrokerId, ConnId};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::Request as Api;
use quipu_step::interface::{HeldRequest, Request};
use quipu_step::step_context::StepContext;

use crate::Membership;

/// How long a broker is in doubt after the link to it broke, in milliseconds. That is enough to
/// elect new leaders for its partitions, and a controller before that. If the broker is still
/// there, a client has waited for nothing.
pub(crate) const DOUBT_MS: i64 = 250;

/// How long a broker that was in doubt, but is still there, is not doubted again, in milliseconds.
/// A link that breaks repeatedly must not delay every client that asks.
pub(crate) const TRUSTED_MS: i64 = 10_000;

/// How long a broker that is no longer active is still listed for librdkafka, in milliseconds.
/// Kafka lists a dead broker for as long: a whole session (`broker.session.timeout.ms`).
const LISTED_MS: i64 = 9_000;

/// The brokers in doubt, and the requests that wait.
#[derive(Debug, Default)]
pub(crate) struct DelayedMetadata {
    /// When the doubt about each broker began. The entry stays for as long as the broker is not
    /// doubted again.
    pub(crate) brokers: BTreeMap<BrokerId, Instant>,
    /// The brokers that are no longer active, and until when they are still listed.
    left: BTreeMap<BrokerId, Instant>,
    /// The waiting requests, each with the deadline of its answer.
    pub(crate) waiting: VecDeque<(Instant, HeldRequest)>,
}

impl DelayedMetadata {
    /// Returns the deadline of the first waiting request.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.waiting.front().map(|(until, _)| *until)
    }

    /// Handles a broker that is no longer active. After an orderly shutdown it is not listed any
    /// more.
    pub(crate) fn left(&mut self, broker: BrokerId, in_order: bool, now: Instant) {
        self.brokers.remove(&broker);
        self.left.retain(|_, until| *until > now);
        if !in_order {
            self.left.insert(broker, now.after_ms(LISTED_MS));
        }
    }

    /// Returns whether a broker was active a moment ago.
    pub(crate) fn was_there(&self, broker: BrokerId, now: Instant) -> bool {
        self.left.get(&broker).is_some_and(|until| *until > now)
    }

    /// Forgets the requests of a closed connection.
    pub(crate) fn gone(&mut self, conn: ConnId) {
        self.waiting.retain(|(_, held)| !held.to.is_on(conn));
    }
}

/// Returns whether a request asks for leaders while one of them may be gone, and can wait for
/// its successor.
#[inline]
pub(crate) fn should_delay(
    membership: &Membership,
    step: &StepContext,
    request: &Request,
    most_waiting: usize,
) -> bool {
    let asks = matches!(request, Request::Api(Api::Metadata(_) | Api::FindCoordinator(_)));

    asks && membership.delayed_metadata.waiting.len() < most_waiting
        && names_lost_leader(membership, step)
}

/// Keeps such a request until no broker is in doubt, or for a short time at most.
pub(crate) fn delay_metadata(membership: &mut Membership, step: &StepContext, held: HeldRequest) {
    membership.delayed_metadata.waiting.push_back((step.now.mono.after_ms(DOUBT_MS), held));
}

pub(crate) fn names_lost_leader(membership: &Membership, step: &StepContext) -> bool {
    membership
        .delayed_metadata
        .brokers
        .values()
        .any(|since| since.after_ms(DOUBT_MS) > step.now.mono)
}

/// Notes that a broker may be gone, since the link to it broke.
pub(crate) fn leader_may_be_gone(
    metadata: &Metadata,
    membership: &mut Membership,
    step: &StepContext,
    broker: BrokerId,
) {
    let leads = || metadata.image().partitions().any(|(_, _, state)| state.leader == Some(broker));
    if broker != metadata.me() && metadata.alive().contains_key(&broker) && leads() {
        let since = membership.delayed_metadata.brokers.entry(broker).or_insert(step.now.mono);
        if since.after_ms(TRUSTED_MS) <= step.now.mono {
            *since = step.now.mono;
        }
    }
}
