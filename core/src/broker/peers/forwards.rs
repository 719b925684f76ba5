//! The requests that this broker has forwarded to the active controller, until they are answered.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::peers::seen_requests::SeenRequests;
use crate::caller::ReplyTo;
use crate::ids::{BrokerId, ConnId, LeaderEpoch};
use crate::peer::message::Origin;
use crate::time::Instant;
use crate::wire::ApiKey;

/// The most requests that may have been decided since the oldest waiting one was sent. The active
/// controller remembers them until then.
const MAX_REMEMBERED: u64 = 100_000;

/// A client's request that waits for the active controller's decision.
#[derive(Debug)]
pub(crate) struct ForwardedRequest {
    pub(super) to: ReplyTo,
    pub(super) key: ApiKey,
    pub(super) frame: Vec<u8>,
    pub(super) origin: Origin,
    pub(super) deadline: Instant,
    /// The broker that the request was last sent to, and its epoch as the active controller.
    pub(super) asked: Option<(BrokerId, LeaderEpoch)>,
}

/// The forwarded requests, both sent and received.
#[derive(Debug, Default)]
pub(crate) struct Forwards {
    pub(super) next: u64,
    pub(super) waiting: BTreeMap<u64, ForwardedRequest>,

    pub(super) seen: SeenRequests,
    /// Topics that clients asked for and that the active controller is to create.
    pub(super) topics_wanted: BTreeSet<String>,
}

impl Forwards {
    pub(super) fn is_full(&self, most_waiting: usize) -> bool {
        self.waiting.len() >= most_waiting || self.next - self.settled() >= MAX_REMEMBERED
    }

    /// Returns the lowest number that is still in use: no request below it waits.
    pub(super) fn settled(&self) -> u64 {
        self.waiting.keys().next().copied().unwrap_or(self.next)
    }

    /// Returns the earliest deadline of the waiting requests: that of the oldest, since all wait
    /// equally long.
    pub(crate) fn first_deadline(&self) -> Option<Instant> {
        self.waiting.values().next().map(|waiting| waiting.deadline)
    }

    /// Notes a topic that the active controller is to create.
    pub(crate) fn want_topic(&mut self, name: &str) {
        self.topics_wanted.insert(name.to_owned());
    }

    /// Forgets the requests of a closed connection.
    pub(crate) fn gone(&mut self, conn: ConnId) {
        self.waiting.retain(|_, waiting| !waiting.to.is_on(conn));
    }
}
