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

/// How long a broker is in doubt after the link to it broke, in milliseconds. That is enough to
/// elect new leaders for its partitions, and a controller before that. If the broker is still
/// there, a client has waited for nothing.
const DOUBT_MS: i64 = 250;

/// How long a broker that was in doubt, but is still there, is not doubted again, in milliseconds.
/// A link that breaks repeatedly must not delay every client that asks.
const TRUSTED_MS: i64 = 10_000;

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
    /// Notes that a broker may be gone, since the link to it broke.
    pub(crate) fn link_broken(&mut self, metadata: &Metadata, broker: BrokerId, now: Instant) {
        let leads =
            || metadata.image().partitions().any(|(.., state)| state.leader == Some(broker));
        if broker != metadata.me() && metadata.alive().contains_key(&broker) && leads() {
            let since = self.brokers.entry(broker).or_insert(now);
            if since.after_ms(TRUSTED_MS) <= now {
                *since = now;
            }
        }
    }

    /// Returns whether a leader may be gone.
    pub(crate) fn has_doubt(&self, now: Instant) -> bool {
        self.brokers.values().any(|since| since.after_ms(DOUBT_MS) > now)
    }

    /// Keeps a request that asks for leaders while one of them may be gone, for a short time at most.
    /// Returns any other request.
    #[inline]
    pub(crate) fn delay(
        &mut self,
        metadata: &Metadata,
        now: Instant,
        held: HeldRequest,
    ) -> Option<HeldRequest> {
        let asks = matches!(held.request, Request::Api(Api::Metadata(_) | Api::FindCoordinator(_)));
        if !asks
            || self.waiting.len() >= metadata.bounds().metadata_requests
            || !self.has_doubt(now)
        {
            return Some(held);
        }

        self.waiting.push_back((now.after_ms(DOUBT_MS), held));
        None
    }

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
