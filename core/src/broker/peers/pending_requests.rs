//! The requests between brokers that are not answered yet.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::broker::peers::seen_requests::{RequestNumber, SeenRequests};
use crate::broker::peers::silent_peers::SilentPeers;
use crate::ids::{BrokerId, LeaderEpoch, LogId};
use crate::peer::message::RequestId;
use crate::time::Instant;
use crate::transaction::Markers;

/// How long a broker waits for a response, in milliseconds. The request or the response may be lost
/// with a connection.
pub(crate) const PATIENCE_MS: i64 = 3_000;

/// What a broker does with a response.
#[derive(Clone, Debug)]
pub(crate) enum RequestPurpose {
    /// It continues the write of this transactional id that waits for the transaction's
    /// coordinator.
    Verify(String),
    /// It reports to the coordinator which partitions have their markers.
    Markers(Markers),
    /// It passes the share coordinator's answer on.
    ShareState(ShareRequester),
    /// It adds high watermarks to the operator's request with this number.
    ShareLag(u64),
    /// It finishes the records of the batch of dead letters with this number.
    DeadLetters(u64),
}

/// Who has asked the share coordinator.
#[derive(Clone, Debug)]
pub(crate) enum ShareRequester {
    /// The leader of a partition, for a group, in the question with this number.
    Leader(LogId, Arc<str>, u64),
    /// The operator's request with this number.
    Operator(u64),
}

/// A request that waits for the response of another broker.
#[derive(Debug)]
pub(crate) struct SentRequest {
    pub(crate) to: BrokerId,
    pub(crate) deadline: Instant,
    pub(crate) purpose: RequestPurpose,
}

/// A request that this broker answers.
#[derive(Debug)]
pub(crate) struct ReceivedRequest {
    pub(crate) to: BrokerId,
    pub(crate) id: RequestId,
}

/// The requests between brokers, both sent and received.
#[derive(Debug, Default)]
pub(crate) struct BrokerRequests {
    last: u64,
    pub(crate) waiting: BTreeMap<u64, SentRequest>,
    pub(crate) silent: SilentPeers,

    seen: SeenRequests,
}

impl BrokerRequests {
    /// Returns the earliest deadline of the waiting requests: that of the oldest, since all wait
    /// equally long.
    pub(crate) fn first_deadline(&self) -> Option<Instant> {
        self.waiting.values().next().map(|waiting| waiting.deadline)
    }

    /// Returns the next number for a request, sent or received.
    pub(crate) fn next_number(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    /// Removes a request that has timed out, and returns its purpose.
    pub(crate) fn expired(&mut self, now: Instant) -> Option<RequestPurpose> {
        let oldest = self.waiting.first_entry().filter(|oldest| oldest.get().deadline <= now)?;
        let SentRequest { to, purpose, .. } = oldest.remove();

        self.silent.timed_out(to, now);
        Some(purpose)
    }

    /// Returns whether a request is new and its sender still waits for the response. A marker that
    /// arrives twice could otherwise end the next transaction of a producer that keeps its epoch.
    pub(crate) fn is_new(&mut self, from: BrokerId, id: &RequestId) -> bool {
        let number = RequestNumber { number: id.number, settled: id.settled };
        self.seen.is_new(from, (LeaderEpoch(0), id.run), number)
    }
}
