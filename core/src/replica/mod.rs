//! One replica of one partition: its log, its role as leader or follower, and the requests that
//! wait for its high watermark.
//!
//! Replication is decided here, too. [`leader`] and [`follower`] are the two roles of a replica.
//! [`replica_fetcher`] and [`leader_parked_fetches`] are the two ends of a link: a follower has one
//! session at each leader, for all partitions that they share. These state machines read logs and
//! never change them; they return what is to be done as values. Four rules, from Kafka's TLA+
//! specification (KIP-320, KIP-497, KIP-966), keep replicas consistent:
//!
//! - In every epoch, a follower first finds out where its log diverges from the leader's. Nothing
//!   that it has counts before that.
//! - A follower truncates only on the word of the leader of its own epoch, in an answer about its
//!   current log end.
//! - The high watermark is the offset up to which every member of the *maximal* ISR (committed and
//!   proposed) has flushed and reported this in the leader's epoch. The leader is one of the
//!   members.
//! - A replica joins the ISR only if it has flushed up to the high watermark and up to the start of
//!   the leader's epoch.
//!
//! The same holds for log starts. The low watermark is the lowest log start that is durable at
//! every member of the maximal ISR, and a replica joins the ISR only if its log starts no lower.

pub mod byte_rate;
pub(crate) mod copy_pace;
pub mod divergence;
mod fetch_session;
pub mod follower;
pub mod follower_read;
mod follower_truncation;
mod high_watermark;
pub mod isr;
mod isr_shrink_expand;
pub mod leader;
pub mod leader_parked_fetches;
pub mod log_copy;
pub mod messages;
pub mod offset_queue;
pub mod overload;
pub mod progress;
pub mod refused_batches;
pub mod replica_fetcher;
mod window;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use crate::ids::{BrokerId, LeaderEpoch, Offset};
use crate::log::Log;
use crate::replica::follower::Following;
use crate::replica::leader::Leading;
use crate::replica::log_copy::LogCopy;
use crate::replica::offset_queue::Waiters;

/// The role of this broker for a partition.
#[derive(Debug, Default)]
pub enum Role {
    /// No leader is known here, or this is the metadata log, whose leader the quorum elects.
    #[default]
    Idle,
    /// This broker leads the partition.
    Leads(Leading),
    /// This broker follows another one.
    Follows(Following),
}

/// A partition on this broker. `W` is a request that waits for an offset to be committed, `F`
/// identifies a parked fetch.
#[derive(Debug)]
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
    /// During an upgrade, the replicas of which one must stay before this log may be deleted.
    pub successors: Option<Vec<BrokerId>>,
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
            successors: None,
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

/// The former name of [`offset_queue`].
#[deprecated(note = "renamed to `offset_queue`")]
pub mod waiters {
    pub use super::offset_queue::*;
}

/// The former name of [`replica_fetcher`].
#[deprecated(note = "renamed to `replica_fetcher`")]
pub mod fetch_requests {
    pub use super::replica_fetcher::*;
}

/// The former name of [`leader_parked_fetches`].
#[deprecated(note = "renamed to `leader_parked_fetches`")]
pub mod fetch_responses {
    pub use super::leader_parked_fetches::*;
}

/// The former name of [`byte_rate`].
#[deprecated(note = "renamed to `byte_rate`")]
pub mod throttle {
    pub use super::byte_rate::*;
}
