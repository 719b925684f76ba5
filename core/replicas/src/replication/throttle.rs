//! Throttled replication: the quotas of this broker for replicas that catch up, in both directions
//! (KIP-73).
//!
//! An in-sync replica is never throttled, and its bytes do not count: otherwise a steady load would
//! leave nothing to the replicas that catch up. (Kafka counts them.) On both sides, the committed
//! metadata determines which replicas are in sync.

use std::collections::BTreeMap;

use quipu_base::config::ClusterConfig;
use quipu_log::replica::byte_rate::Quota;
use quipu_log::replica::follower_read::{FollowerRead, Share};
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::time::Instant;

/// Both quotas of a broker, and the partitions that wait for its quota as a follower. What waits
/// for its quota as a leader is with the parked fetches
/// ([`quipu_log::replica::leader_parked_fetches::Serving`]).
#[derive(Debug)]
pub(crate) struct Throttle {
    /// `leader.replication.throttled.rate`.
    pub(crate) leader: Quota,
    /// `follower.replication.throttled.rate`.
    follower: Quota,
    /// The partitions that are not fetched until the quota has room, with their leaders.
    resting: BTreeMap<LogId, BrokerId>,
    /// When each throttled partition last got records, by a counter: the one that has waited
    /// longest is fetched first.
    had: BTreeMap<LogId, u64>,
    turns: u64,
}

impl Throttle {
    /// Returns quotas of which nothing is used yet.
    pub(crate) fn new(config: &ClusterConfig) -> Throttle {
        Throttle {
            leader: Quota::new(config.leader_rate),
            follower: Quota::new(config.follower_rate),
            resting: BTreeMap::new(),
            had: BTreeMap::new(),
            turns: 0,
        }
    }

    /// Sets the rates.
    pub(crate) fn set(&mut self, config: &ClusterConfig) {
        self.leader.set(config.leader_rate);
        self.follower.set(config.follower_rate);
    }

    /// Finds records for a replica that fit into `room` and, if `bounded`, into the leader's quota,
    /// and counts them. `find` gets the number of bytes, or `None` if there is no room for records.
    pub(crate) fn within_leaders<R>(
        &mut self,
        now: Instant,
        bounded: bool,
        room: usize,
        find: impl FnOnce(Option<usize>) -> FollowerRead<R>,
    ) -> FollowerRead<R> {
        match self.leader.room(now) {
            _ if !bounded || !self.leader.is_set() => find(Some(room)),
            Ok(left) => {
                let found = find(Some(room.min(left)));
                self.leader.used(now, found.bytes);
                let quota = if found.bytes > 0 { Share::Taken } else { found.quota };
                FollowerRead { quota, ..found }
            }
            Err(until) => {
                let found = find(None);
                let quota = if found.more { Share::Awaited(until) } else { Share::None };
                FollowerRead { more: false, quota, ..found }
            }
        }
    }

    /// Counts the bytes that a throttled replica on this broker has received.
    pub(crate) fn took(&mut self, now: Instant, log: LogId, bytes: usize) {
        if bytes > 0 && self.follower.is_set() {
            self.follower.used(now, bytes);
            self.turns += 1;
            self.had.insert(log, self.turns);
        }
    }

    /// Returns whether a throttled replica on this broker must wait before it fetches more. It is
    /// fetched later ([`Throttle::rested`]).
    pub(crate) fn holds_back(&mut self, now: Instant, log: LogId, leader: BrokerId) -> bool {
        let waits = self.follower.room(now).is_err();
        if waits {
            self.resting.insert(log, leader);
        }
        waits
    }

    /// Returns the partitions to fetch now that the quota has room or has changed.
    pub(crate) fn rested(&mut self, now: Instant) -> BTreeMap<LogId, BrokerId> {
        let room = !self.resting.is_empty() && self.follower.room(now).is_ok();
        if room { std::mem::take(&mut self.resting) } else { BTreeMap::new() }
    }

    /// Removes a partition from those that wait, for whatever reason. Returns its leader if it was
    /// waiting.
    pub(crate) fn release(&mut self, log: LogId) -> Option<BrokerId> {
        self.had.remove(&log);
        self.resting.remove(&log)
    }

    /// Removes and returns all partitions that wait, with their leaders.
    pub(crate) fn release_all(&mut self) -> BTreeMap<LogId, BrokerId> {
        self.had.clear();
        std::mem::take(&mut self.resting)
    }

    /// Sorts the partitions of a fetch so that those served longest ago come first: the leader
    /// serves them in this order.
    pub(crate) fn order<T>(&self, asked: &mut [(LogId, T)]) {
        if !self.had.is_empty() {
            asked.sort_by_key(|(log, _)| self.had.get(log).copied().unwrap_or(0));
        }
    }

    /// Returns how many partitions wait.
    pub(crate) fn resting(&self) -> usize {
        self.resting.len()
    }

    /// Returns when the quota has room for the partitions that wait.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        (!self.resting.is_empty()).then(|| self.follower.opens())
    }
}
