//! The rules by which replicas copy a log.

#![allow(deprecated)] // `Partition` is deprecated for callers, and defined here.

use std::collections::BTreeSet;

use quipu_log::log::Log;
pub use quipu_log::replica::*;
use quipu_protocol::ids::{LeaderEpoch, Offset};

use self::log_copy::LogCopy;
use self::offset_queue::Waiters;

/// A partition on this broker. `W` is a request that waits for an offset to be committed, `F`
/// identifies a parked fetch.
#[derive(Debug)]
#[deprecated(note = "a broker keeps a `quipu_replicas::Replica` for each of its partitions")]
pub struct Partition<W, F> {
    /// Its log.
    pub log: Log,
    /// The topic's name.
    pub topic: String,
    /// The newest leader epoch in which this broker has taken up its role; -1 before the first.
    pub epoch: LeaderEpoch,
    /// This broker's role.
    pub role: Role,
    /// The leader's high watermark and log start, as this follower has last received them. They
    /// apply here only up to the flushed offset.
    pub heard: (Offset, Offset),
    /// The requests that wait for the high watermark.
    pub waiters: Waiters<W>,
    /// The requests that wait for a flush on this broker alone (acks=1).
    pub local: Waiters<W>,
    /// The requests that wait for the low watermark, which is when DeleteRecords is complete.
    pub deleting: Waiters<W>,
    /// The fetches that are parked at this partition.
    pub parked: BTreeSet<F>,
    /// Why the partition is offline, if it is, in words for an operator.
    pub offline: Option<String>,
    /// Set while the log is copied anew, because it was outdated.
    pub copy: Option<LogCopy>,
    /// The end of the committed metadata when the last record was appended. A broker that has
    /// registered since has restarted, and its disk may have lost that record.
    pub appended_at: Offset,
}

impl<W, F: Ord> Partition<W, F> {
    /// Creates a replica with no role yet.
    pub fn new(
        log: Log,
        topic: String,
        epoch: LeaderEpoch,
        offline: Option<String>,
    ) -> Partition<W, F> {
        Partition {
            log,
            topic,
            epoch,
            role: Role::Idle,
            heard: (Offset(0), Offset(0)),
            waiters: Waiters::default(),
            local: Waiters::default(),
            deleting: Waiters::default(),
            parked: BTreeSet::new(),
            offline,
            copy: None,
            appended_at: Offset(0),
        }
    }

    /// Removes and returns all requests that wait for the high watermark, the low watermark or a
    /// flush.
    pub fn take_waiting(&mut self) -> Vec<W> {
        self.waiters.drain().chain(self.local.drain()).chain(self.deleting.drain()).collect()
    }

    /// Returns whether the high watermark has reached the start of the leader's epoch. Before that,
    /// it may be below offsets that were acknowledged as committed.
    pub fn knows_end(&self) -> bool {
        match &self.role {
            Role::Leads(leading) => self.log.high_watermark() >= leading.epoch_start(),
            Role::Follows(_) | Role::Idle => true,
        }
    }

    /// Raises a follower's high watermark to the leader's, at most to the flushed offset. Returns
    /// whether it moved, and the offset to which the log start may be raised now, if that is
    /// higher.
    pub fn follow_marks(&mut self) -> (bool, Option<Offset>) {
        let moved = self
            .log
            .raise_high(self.heard.0.min(self.log.flushed()).max(self.log.high_watermark()));
        let start = self.heard.1.min(self.log.high_watermark());
        (moved, Some(start).filter(|start| *start > self.log.start()))
    }
}
