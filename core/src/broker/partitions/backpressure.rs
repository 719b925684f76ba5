//! Which clients must wait because the disk is behind.

use crate::broker::Broker;
use crate::broker::door::{Backpressure, Request};
use crate::broker::partitions::lane::Lane;

/// The part of the followers' backlog that producers get while in-sync replicas wait for the disk: a quarter. With up to
/// five replicas, a broker has to copy at most four times as much as it leads.
const PRODUCERS_SHARE: usize = 4;

impl Broker {
    /// Returns which clients must wait for the disk. Until it falls, the shell reads nothing more from a connection whose
    /// last request [waits at](Request::waits_at) this level or a lower one.
    pub fn backpressure(&self) -> Option<Backpressure> {
        let Lane { queued, fetched, fetched_in_sync, .. } = &self.logs.lane;
        let bounds = &self.cluster.bounds;

        let own_bytes = queued.bytes().saturating_sub(fetched.bytes());
        let share = bounds.follower_backlog_bytes.div_ceil(PRODUCERS_SHARE);

        // A follower that has paused for its disk gets new records only a round trip after the disk is done.
        let copies_much = fetched_in_sync.recent_bytes() >= share;

        if self.is_dead() {
            None
        } else if queued.bytes() >= bounds.disk_backlog_bytes {
            Some(Backpressure::Writers)
        } else {
            (own_bytes >= share && copies_much).then_some(Backpressure::Producers)
        }
    }

    /// Sets the bytes that may wait for the disk, before the first step.
    #[must_use]
    pub fn with_disk_backlog(mut self, bytes: usize) -> Broker {
        self.cluster.bounds.disk_backlog_bytes = bytes;
        self
    }
}

impl Request {
    /// Returns the least back-pressure at which the connection of this request waits. Requests for the state of the
    /// cluster never do: clients and operators need them most when a disk hangs.
    pub fn waits_at(&self) -> Option<Backpressure> {
        use crate::wire::Request::{DescribeCluster, DescribeConfigs, DescribeQuorum, Metadata};

        match self {
            Request::Produce(_) => Some(Backpressure::Producers),
            Request::Api(Metadata(_) | DescribeCluster(_) | DescribeConfigs(_) | DescribeQuorum(_)) => None,
            Request::Api(_) => Some(Backpressure::Writers),
        }
    }
}
