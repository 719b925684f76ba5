//! The progress of a follower: how far it has replicated, and since when it lags. This decides
//! whether it is in sync.

use std::time::Duration;

use quipu_protocol::ids::Offset;
use quipu_protocol::time::Instant;

use crate::replica::messages::{Incarnation, Position};

/// The progress of a follower's log or of its disk, with the time when it last had all records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace {
    at: Offset,
    caught_up: Option<Instant>,
    /// The leader's log end at some moment. A follower that reaches it has all records of that
    /// moment.
    mark: (Offset, Instant),
}

impl Pace {
    fn new(now: Instant, at: Offset, end: Offset, caught_up: Option<Instant>) -> Pace {
        let caught_up = if at >= end { Some(now) } else { caught_up };
        Pace { at, caught_up, mark: (end, now) }
    }

    /// Sets the offset that is reached, while the leader's log ends at `end`.
    fn reached(&mut self, now: Instant, at: Offset, end: Offset) {
        self.at = at;
        if at >= end {
            self.caught_up = Some(now);
            self.mark = (end, now);
        } else if at >= self.mark.0 {
            self.caught_up = self.caught_up.max(Some(self.mark.1));
            self.mark = (end, now);
        }
    }

    /// Notes that the leader appends to a log that ended at `before`. A follower that had all
    /// records up to there was caught up until now.
    fn appended(&mut self, now: Instant, before: Offset) {
        if self.at >= before {
            self.caught_up = Some(now);
        }
    }

    /// Returns the offset that is reached.
    pub fn at(&self) -> Offset {
        self.at
    }

    /// Returns when it last had all records (Kafka: `lastCaughtUpTimeMs`).
    pub fn caught_up(&self) -> Option<Instant> {
        self.caught_up
    }

    /// Returns whether it has all records, or had them within `lag_max` (Kafka:
    /// `ReplicaState.isCaughtUp`).
    fn keeps_up(&self, now: Instant, end: Offset, lag_max: Duration) -> bool {
        self.at >= end || self.caught_up.is_some_and(|then| now.since(then) <= lag_max)
    }
}

/// What a leader knows about a follower. All of it was reported in the leader's epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    incarnation: Incarnation,
    fetched: Instant,
    records: Pace,
    disk: Pace,
    /// When the flushed offset last rose.
    stored_at: Instant,
    /// When its log end last changed.
    advanced_at: Instant,
    /// The log start that is durable at the follower.
    start: Offset,
    /// Whether the leader holds its records back ([`crate::replica::copy_pace`]). The high watermark
    /// must not wait for it then.
    pub(super) is_paced: bool,
}

impl Progress {
    /// Creates the progress from the first fetch of a run. `caught_up` is the last time when this
    /// follower is known to have had all records.
    pub(super) fn new(
        now: Instant,
        by: Incarnation,
        at: &Position,
        end: Offset,
        caught_up: Option<Instant>,
    ) -> Progress {
        let flushed = at.flushed.min(at.tip.end);
        Progress {
            incarnation: by,
            fetched: now,
            records: Pace::new(now, at.tip.end, end, caught_up),
            disk: Pace::new(now, flushed, end, caught_up),
            stored_at: now,
            advanced_at: now,
            start: at.start,
            is_paced: false,
        }
    }

    /// Updates the progress from a fetch, while the leader's log ends at `end` (Kafka:
    /// `Replica.updateFetchStateOrThrow`).
    ///
    /// Kafka compares each fetch with the leader's log end at the previous one. That does not work
    /// here: under a steady load, records are in flight or wait for a sync during many fetches. So
    /// a mark stays until it is reached.
    pub(super) fn fetched(&mut self, now: Instant, at: &Position, end: Offset) {
        self.fetched = now;
        if at.tip.end != self.records.at {
            self.advanced_at = now;
        }

        self.records.reached(now, at.tip.end, end);
        self.flushed(now, at.flushed, end);
        self.start_kept(at.start);
    }

    /// Notes that this log start is durable at the follower. It never falls.
    pub(super) fn start_kept(&mut self, start: Offset) {
        self.start = self.start.max(start);
    }

    /// Sets the flushed offset. It cannot exceed the log end that the follower has reported, and
    /// never falls.
    pub(super) fn flushed(&mut self, now: Instant, to: Offset, end: Offset) {
        let to = to.min(self.records.at).max(self.disk.at);
        if to > self.disk.at {
            self.stored_at = now;
        }
        self.disk.reached(now, to, end);
    }

    /// Notes that the leader appends to a log that ended at `before`.
    pub(super) fn appended(&mut self, now: Instant, before: Offset) {
        self.records.appended(now, before);
        self.disk.appended(now, before);
    }

    /// Notes that the follower was taken out of the ISR. The high watermark does not wait for it
    /// before its disk has caught up anew.
    pub(super) fn left_isr(&mut self) {
        self.disk.caught_up = None;
    }

    /// Returns the run of the follower that this progress belongs to.
    pub fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    /// Returns the time of its last fetch.
    pub fn last_fetch(&self) -> Instant {
        self.fetched
    }

    /// Returns the progress of its log.
    pub fn records(&self) -> &Pace {
        &self.records
    }

    /// Returns the progress of its disk.
    pub fn disk(&self) -> &Pace {
        &self.disk
    }

    /// Returns the log start that is durable at the follower, as last reported.
    pub fn start(&self) -> Offset {
        self.start
    }

    /// Returns whether the follower keeps up, both with its log and with its disk
    /// (`replica.lag.time.max.ms`). A follower whose disk has stalled must leave the ISR, or the
    /// high watermark would wait for it for ever.
    pub fn keeps_up(&self, now: Instant, end: Offset, lag_max: Duration) -> bool {
        self.records.keeps_up(now, end, lag_max) && self.disk.keeps_up(now, end, lag_max)
    }

    /// Returns for how long its disk has lacked records, or `None` if it never had all.
    pub(super) fn lag(&self, now: Instant, end: Offset) -> Option<Duration> {
        if self.disk.at >= end {
            Some(Duration::ZERO)
        } else {
            self.disk.caught_up.map(|then| now.since(then))
        }
    }

    /// Returns when its log or its disk last got further.
    pub(super) fn advanced_at(&self) -> Instant {
        self.advanced_at.max(self.stored_at)
    }

    /// Returns when it last reported more records on its disk.
    pub(super) fn stored_at(&self) -> Instant {
        self.stored_at
    }

    /// Returns when it was last known to have all records on disk.
    pub(super) fn had_everything(&self) -> Option<Instant> {
        self.disk.caught_up
    }
}
