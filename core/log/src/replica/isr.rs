//! The in-sync replicas of a partition, as its leader knows them: the committed ones, the proposed
//! ones, and those that an earlier proposal may still add.

use std::collections::BTreeSet;
use std::time::Duration;

use quipu_protocol::ids::{BrokerId, LeaderEpoch};
use quipu_protocol::time::Instant;
use serde::{Deserialize, Serialize};

use crate::replica::messages::Incarnation;

/// A change of the in-sync replicas that a leader requests from the controller (Kafka:
/// `AlterPartition`, KIP-497).
///
/// The controller accepts it only if both epochs are current, every member is alive, and each
/// member is in the run that the proposal names, if it names one (KIP-903). An accepted proposal
/// raises the partition epoch even if it changes nothing. This tells the leader that earlier
/// proposals can no longer be applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// The epoch in which the leader leads.
    pub epoch: LeaderEpoch,
    /// The partition epoch that the proposal is based on.
    pub partition_epoch: i32,
    /// The proposed in-sync replicas, each with the run that the leader has heard from, or `None`
    /// if it has heard from none.
    pub isr: Vec<(BrokerId, Option<Incarnation>)>,
}

/// Why the controller did not apply a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotChanged {
    /// One of the members is fenced, shutting down or in another run (Kafka: `INELIGIBLE_REPLICA`).
    Ineligible,
    /// The leader's metadata of the partition is out of date (Kafka: `INVALID_UPDATE_VERSION`,
    /// `FENCED_LEADER_EPOCH`). The update is on its way.
    Stale,
    /// The broker that was asked is not the active controller, or cannot decide now (Kafka:
    /// `NOT_CONTROLLER`).
    Unavailable,
}

/// The in-sync replicas, as their leader knows them.
#[derive(Clone, Debug)]
pub(super) struct Isr {
    pub(super) committed: BTreeSet<BrokerId>,
    pub(super) partition_epoch: i32,
    /// All replicas that this leader has proposed since the partition epoch last changed. Until it
    /// changes again, each proposal may still be applied, even a refused one: a copy of it may
    /// still be in flight.
    doubtful: BTreeSet<BrokerId>,
    /// The proposal in flight and the time when it was sent. Without a time, it must be sent again
    /// at once.
    in_flight: Option<(Proposal, Option<Instant>)>,
    not_before: Instant,
}

impl Isr {
    pub(super) fn new(committed: BTreeSet<BrokerId>, partition_epoch: i32) -> Isr {
        let doubtful = BTreeSet::new();
        let not_before = Instant(0);
        Isr { committed, partition_epoch, doubtful, in_flight: None, not_before }
    }

    /// Returns all replicas that are in sync or may become so by a proposal of this leader (Kafka:
    /// `PartitionState.maximalIsr`).
    pub(super) fn maximal(&self) -> BTreeSet<BrokerId> {
        self.committed.union(&self.doubtful).copied().collect()
    }

    /// Returns whether more than one replica may be in sync.
    pub(super) fn is_of_several(&self) -> bool {
        self.committed.len() > 1 || !self.doubtful.is_empty()
    }

    /// Returns whether no proposal can add a replica any more.
    pub(super) fn is_settled(&self) -> bool {
        self.in_flight.is_none() && self.doubtful.is_subset(&self.committed)
    }

    /// Returns whether a proposal may be made now.
    pub(super) fn is_free(&self, now: Instant) -> bool {
        self.in_flight.is_none() && self.not_before <= now
    }

    pub(super) fn propose(&mut self, now: Instant, proposal: Proposal) -> Proposal {
        assert!(self.in_flight.is_none(), "two proposals in flight");
        self.doubtful.extend(proposal.isr.iter().map(|(id, _)| *id));
        self.in_flight = Some((proposal.clone(), Some(now)));
        proposal
    }

    /// Returns the proposal in flight to send it again unchanged, if it has had no answer for
    /// `retry`.
    pub(super) fn overdue(&mut self, now: Instant, retry: Duration) -> Option<Proposal> {
        let is_due = |since: Option<Instant>| since.is_none_or(|since| now.since(since) >= retry);
        let (proposal, since) = self.in_flight.as_mut().filter(|(_, since)| is_due(*since))?;
        *since = Some(now);
        Some(proposal.clone())
    }

    /// Marks the proposal in flight to be sent again, because the broker that received it may not
    /// answer any more. Returns whether there is one.
    pub(super) fn ask_again(&mut self) -> bool {
        self.in_flight.as_mut().map(|(_, since)| *since = None).is_some()
    }

    /// Returns the proposal in flight.
    pub(super) fn in_flight(&self) -> Option<&Proposal> {
        self.in_flight.as_ref().map(|(proposal, _)| proposal)
    }

    /// Applies a decision of the controller. Returns whether it was new.
    pub(super) fn decided(&mut self, isr: &[BrokerId], partition_epoch: i32) -> bool {
        if partition_epoch <= self.partition_epoch {
            return false;
        }
        *self = Isr::new(isr.iter().copied().collect(), partition_epoch);
        true
    }

    /// Notes that the controller has refused the proposal based on this partition epoch. A copy of
    /// it may still be applied.
    pub(super) fn refused(&mut self, now: Instant, partition_epoch: i32, retry: Duration) {
        if self.in_flight.as_ref().is_some_and(|(p, _)| p.partition_epoch == partition_epoch) {
            self.in_flight = None;
            self.not_before = now + retry;
        }
    }
}
