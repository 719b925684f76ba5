//! The state of replication: the leaders that this broker fetches from, its followers, and the
//! partitions to check.

pub(crate) mod apply_truncation;
pub(crate) mod disk_reads;
pub(crate) mod follower;
pub(crate) mod follower_log;
pub(crate) mod isr_log_lines;
pub(crate) mod leader;
pub(crate) mod leader_updates;
pub(crate) mod links;
pub(crate) mod old_records;
pub(crate) mod paced_copies;
pub(crate) mod throttle;
pub(crate) mod throttled_replicas;

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::config::ClusterConfig;
use quipu_log::replica::isr::Proposal;
use quipu_log::replica::leader_parked_fetches::Serving;
use quipu_log::replica::messages::Incarnation;
use quipu_log::replica::replica_fetcher::{FetchLimits, ReplicaFetcher};
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::time::Instant;

use crate::replication::disk_reads::Reading;
use crate::replication::paced_copies::PacedCopies;
use crate::replication::throttle::Throttle;

/// The state of replication, both as a follower and as a leader.
#[derive(Debug)]
pub(crate) struct Replication {
    pub(crate) limits: FetchLimits,
    /// The pending fetch at each leader. It is kept for the whole run, since the numbers of fetches
    /// must not repeat.
    pub(crate) asking: BTreeMap<BrokerId, ReplicaFetcher>,
    /// The parked fetches of followers.
    pub(crate) serving: Serving,
    pub(crate) throttle: Throttle,
    pub(crate) paces: PacedCopies,
    /// The partitions led here that are also checked on a timer, since lagging followers send
    /// nothing.
    pub(crate) watched: BTreeSet<LogId>,
    /// The ISR changes to propose to the active controller.
    pub(crate) proposals: Vec<(LogId, Proposal)>,
    next: u64,
    /// The answers to followers that wait for the disk.
    pub(crate) readings: BTreeMap<u64, Reading>,
    /// Logs led here whose records could not be read from disk for a follower, and when that may be
    /// retried.
    pub(crate) unread: BTreeMap<LogId, Instant>,
    /// Logs followed here whose records found the disk full: their leaders, and when the fetch is
    /// retried.
    pub(crate) without_room: BTreeMap<LogId, (BrokerId, Instant)>,
}

impl Replication {
    /// Returns the state of a broker without leaders or followers.
    pub(crate) fn new(config: &ClusterConfig) -> Replication {
        let limits = FetchLimits {
            patience: config.fetch_patience,
            backoff: config.fetch_backoff,
            max_bytes: config.fetch_bytes,
        };

        Replication {
            limits,
            asking: BTreeMap::new(),
            serving: Serving::new(config.fetch_wait),
            throttle: Throttle::new(config),
            paces: PacedCopies::default(),
            watched: BTreeSet::new(),
            proposals: Vec::new(),
            next: 0,
            readings: BTreeMap::new(),
            unread: BTreeMap::new(),
            without_room: BTreeMap::new(),
        }
    }

    /// Delays the next fetch of a log whose records found the disk full, since the disk may stay
    /// full for long.
    pub(crate) fn found_no_room(&mut self, now: Instant, leader: BrokerId, log: LogId) {
        self.without_room.insert(log, (leader, now + self.limits.backoff));
    }

    /// Retries the fetches that found the disk full and whose delay is over.
    pub(crate) fn try_for_room(&mut self, now: Instant) {
        let due = self.without_room.extract_if(.., |_, (_, at)| *at <= now);
        for (log, (leader, _)) in due.collect::<Vec<_>>() {
            self.followed_changed(leader, log);
        }
    }

    /// Fetches throttled partitions again, once the quota has room.
    pub(crate) fn try_for_quota(&mut self, now: Instant) {
        for (log, leader) in self.throttle.rested(now) {
            self.followed_changed(leader, log);
        }
    }

    /// Starts to follow a partition.
    pub(crate) fn follow(&mut self, leader: BrokerId, run: Incarnation, log: LogId) {
        let limits = self.limits;
        self.asking
            .entry(leader)
            .or_insert_with(|| ReplicaFetcher::new(leader, run, limits))
            .follow(log);
    }

    /// Stops following a partition.
    pub(crate) fn unfollow(&mut self, leader: BrokerId, log: LogId) {
        self.throttle.release(log);
        if let Some(asking) = self.asking.get_mut(&leader) {
            asking.unfollow(log);
        }
    }

    /// Notes that a followed partition has changed.
    pub(crate) fn followed_changed(&mut self, leader: BrokerId, log: LogId) {
        if let Some(asking) = self.asking.get_mut(&leader) {
            asking.changed(log);
        }
    }

    /// Stores an answer whose records are to be read, and returns its id.
    pub(crate) fn begin_reading(&mut self, reading: Reading) -> u64 {
        self.next += 1;
        self.readings.insert(self.next, reading);
        self.next
    }

    /// Delays the next read of a log that could not be read from disk for a follower. Otherwise it
    /// would be retried as fast as the two brokers can exchange messages.
    pub(crate) fn could_not_read(&mut self, now: Instant, log: LogId) {
        self.unread.retain(|_, until| now < *until);
        self.unread.insert(log, now + self.limits.backoff);
    }

    /// Returns the next deadline of replication.
    pub(crate) fn next_timer(&self) -> Option<Instant> {
        let asked = self.asking.values().filter_map(ReplicaFetcher::next_deadline).min();
        let room = self.without_room.values().map(|(_, at)| *at).min();
        [asked, self.serving.next_deadline(), room, self.throttle.next_deadline()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Returns whether this broker has no followers and has followed no leader, as a standalone one.
    pub(crate) fn is_idle(&self) -> bool {
        self.asking.is_empty() && self.serving.is_empty() && self.proposals.is_empty()
    }
}
