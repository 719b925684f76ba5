//! Delayed answers about leaders: while a leader may be gone, a client that asks for it waits for a
//! moment.
//!
//! When a broker's process dies, the connections of its clients break together with those of the
//! other brokers. A client then asks another broker for the leader, sooner than any broker can know
//! the new one. If it is told the old leader, it waits before it asks again, for up to a second
//! (librdkafka) or several (franz-go), although another replica leads after some milliseconds. If
//! the answer comes a little later, the client goes on at once.
//!
//! Nor is a broker removed from the list of brokers while others take over from it. librdkafka
//! closes a broker that is no longer listed, in a race with moving its partitions to the next
//! leader, and only recovers by a timer after up to a second.

use std::collections::{BTreeMap, VecDeque};

use crate::broker::cluster::Cluster;
use crate::broker::interface::Request;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::DelayedRequests;
use crate::broker::{Broker, HeldRequest};
use crate::ids::{BrokerId, ConnId};
use crate::time::Instant;
use crate::wire::Request as Api;

/// How long a broker is in doubt after the link to it broke, in milliseconds. That is enough to
/// elect new leaders for its partitions, and a controller before that. If the broker is still
/// there, a client has waited for nothing.
const DOUBT_MS: i64 = 250;
/// How long a broker that was in doubt, but is still there, is not doubted again, in milliseconds.
/// A link that breaks repeatedly must not delay every client that asks.
const TRUSTED_MS: i64 = 10_000;
/// How long a broker that is no longer active is still listed, in milliseconds. Kafka's clients see
/// a dead broker for as long: a whole session (`broker.session.timeout.ms`).
const LISTED_MS: i64 = 9_000;

/// The brokers in doubt, and the requests that wait.
#[derive(Debug, Default)]
pub(crate) struct DelayedMetadata {
    /// When the doubt about each broker began. The entry stays for as long as the broker is not
    /// doubted again.
    brokers: BTreeMap<BrokerId, Instant>,
    /// The brokers that are no longer active, and until when they are still listed.
    left: BTreeMap<BrokerId, Instant>,
    /// The waiting requests, each with the deadline of its answer.
    waiting: VecDeque<(Instant, HeldRequest)>,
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
        self.waiting.retain(|(_, held)| held.to.conn != conn);
    }
}

impl DelayedRequests {
    /// Returns whether a request asks for leaders while one of them may be gone, and can wait for
    /// its successor.
    pub(crate) fn should_delay(
        &self,
        step: &StepContext,
        request: &Request,
        most_waiting: usize,
    ) -> bool {
        let asks = matches!(request, Request::Api(Api::Metadata(_) | Api::FindCoordinator(_)));

        asks && self.metadata.waiting.len() < most_waiting && self.names_lost_leader(step)
    }

    /// Keeps such a request until no broker is in doubt, or for a short time at most.
    pub(crate) fn delay_metadata(&mut self, step: &StepContext, held: HeldRequest) {
        self.metadata.waiting.push_back((step.now.mono.after_ms(DOUBT_MS), held));
    }

    fn names_lost_leader(&self, step: &StepContext) -> bool {
        self.metadata.brokers.values().any(|since| since.after_ms(DOUBT_MS) > step.now.mono)
    }

    /// Notes that a broker may be gone, since the link to it broke.
    pub(crate) fn leader_may_be_gone(
        &mut self,
        cluster: &Cluster,
        step: &StepContext,
        broker: BrokerId,
    ) {
        let leads =
            || cluster.image().partitions().any(|(_, _, state)| state.leader == Some(broker));
        if broker != cluster.me && cluster.alive.contains_key(&broker) && leads() {
            let since = self.metadata.brokers.entry(broker).or_insert(step.now.mono);
            if since.after_ms(TRUSTED_MS) <= step.now.mono {
                *since = step.now.mono;
            }
        }
    }
}

impl Broker {
    /// Answers the requests that have waited long enough, or all of them once no broker is in
    /// doubt: a broker that is gone is fenced by then, and others lead.
    pub(crate) fn answer_delayed_metadata(&mut self, step: &mut StepContext) {
        if self.waiting.metadata.waiting.is_empty() {
            return;
        }
        let known = !self.waiting.names_lost_leader(step);
        let now = step.now.mono;
        while let Some((_, held)) =
            self.waiting.metadata.waiting.pop_front_if(|(until, _)| known || *until <= now)
        {
            self.serve(step, held);
        }
    }
}
