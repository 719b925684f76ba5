//! Which clients must wait because the disk is behind.

use crate::broker::Broker;
use crate::broker::interface::{Backpressure, Request};

/// The part of the followers' backlog that producers get while in-sync replicas wait for the disk:
/// a quarter. With up to five replicas, a broker has to copy at most four times as much as it
/// leads.
const PRODUCERS_SHARE: usize = 4;

impl Broker {
    /// Returns which clients must wait for the disk. Produce requests wait in a
    /// [queue](crate::exchange::producer_queue) until it ends. After another request that
    /// [waits at](Request::waits_at) this level, the shell reads nothing more from its connection.
    pub fn backpressure(&self) -> Option<Backpressure> {
        let lanes = &self.logs.lanes;
        let bounds = &self.cluster.bounds;

        let queued_bytes = lanes.queued_bytes();
        let own_bytes = queued_bytes.saturating_sub(lanes.fetched.bytes());
        let share = self.follower_backlog_bytes().div_ceil(PRODUCERS_SHARE);

        // A follower that has paused for its disk gets new records only a round trip after the disk
        // is done.
        let copies_much = lanes.fetched_in_sync.recent_bytes() >= share;
        let own_limit = if copies_much { share } else { 2 * self.round_bytes() };

        if self.is_dead() {
            None
        } else if queued_bytes >= bounds.disk_backlog_bytes {
            Some(Backpressure::Writers)
        } else {
            (own_bytes >= own_limit).then_some(Backpressure::Producers)
        }
    }

    /// Returns the bytes from leaders that may wait for the disk at its current speed.
    pub(crate) fn follower_backlog_bytes(&self) -> usize {
        let bounds = &self.cluster.bounds;

        self.logs.lanes.speed.scale(bounds.follower_backlog_bytes, bounds.round_bytes)
    }

    /// Returns the bytes that a lane may take into [one
    /// round](crate::storage::lanes::round_length).
    pub fn round_bytes(&self) -> usize {
        self.logs.lanes.speed.round_bytes(self.cluster.bounds.round_bytes)
    }

    /// Sets the bytes that may wait for the disk, before the first step.
    #[must_use]
    pub fn with_disk_backlog(mut self, bytes: usize) -> Broker {
        self.cluster.bounds.disk_backlog_bytes = bytes;
        self
    }
}

impl Request {
    /// Returns the least back-pressure at which the connection of this request waits. Requests for
    /// the state of the cluster never do: clients and operators need them most when a disk hangs.
    pub fn waits_at(&self) -> Option<Backpressure> {
        use crate::wire::Request::{DescribeCluster, DescribeConfigs, DescribeQuorum, Metadata};

        match self {
            Request::Produce(_) => Some(Backpressure::Producers),
            Request::Api(
                Metadata(_) | DescribeCluster(_) | DescribeConfigs(_) | DescribeQuorum(_),
            ) => None,
            Request::Api(_) => Some(Backpressure::Writers),
        }
    }
}
