//! A node that may have forgotten epochs: it runs on a copy of its data directory, or has lost its
//! metadata.
//!
//! Such a node may have helped to elect a leader that it no longer knows. It would follow the
//! deposed one, and the two could commit other records at offsets that are committed already. So
//! its records count for no commit until every other voter has told it its epoch, it has voted, or
//! the others have committed its registration without it.

use std::collections::BTreeSet;

use quipu_log::log::Log;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};

use crate::quorum::messages::{Fetch, QuorumRequest};
use crate::quorum::outputs::Output;
use crate::quorum::{ForgottenEpochs, Quorum};

impl Quorum {
    /// Notes that this node may have been in a later epoch than its election state says.
    pub fn distrust_epoch(&mut self) {
        let asked_after = self.last_correlation;

        self.forgotten = Some(ForgottenEpochs { asked_after, answered: BTreeSet::new() });
    }

    /// Lets this node ask for votes only in this epoch or a later one. A node that it does not know
    /// may have records of the earlier ones, and would take the new records for its own.
    pub fn skip_to(&mut self, epoch: LeaderEpoch) {
        self.lowest_epoch = epoch;
    }

    /// Notes an answer of another node. This node's epoch is at least that of the answer.
    pub(super) fn saw_epoch(&mut self, from: BrokerId, correlation: u64) {
        if let Some(forgotten) = &mut self.forgotten
            && (forgotten.asked_after + 1..=self.last_correlation).contains(&correlation)
        {
            forgotten.answered.insert(from);
        }
    }

    /// Returns the flushed offset that the leader may count.
    pub(super) fn counted_offset(&self, log: &Log) -> Offset {
        if self.unknown_epochs().is_empty() { log.flushed() } else { Fetch::NOT_COUNTED }
    }

    /// Asks the voters for their epochs. They refuse a fetch, in their epoch.
    pub(super) fn ask_for_epochs(&mut self, log: &Log, out: &mut Vec<Output>) {
        for voter in self.unknown_epochs() {
            self.ask(voter, QuorumRequest::Fetch(self.fetch(log)), out);
        }
    }

    /// Returns the voters that may be in an epoch that this node has forgotten. The leader is not
    /// among them, since it counts only fetches of its own epoch.
    fn unknown_epochs(&self) -> Vec<BrokerId> {
        let Some(forgotten) = &self.forgotten else { return Vec::new() };

        let mut others = self.voters.others(self.config.me.id);
        others.retain(|voter| !forgotten.answered.contains(voter) && self.leader() != Some(*voter));
        others
    }
}
