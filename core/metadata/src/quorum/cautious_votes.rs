//! The votes of a node that has crashed, or whose metadata log was truncated by recovery. It may
//! have lost records that were committed with its help, even without a trace, so its own log end
//! does not show which candidates have them.

use std::collections::BTreeSet;
use std::time::Duration;

use quipu_log::log::Log;
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};
use quipu_protocol::time::Instant;

use crate::quorum::Quorum;
use crate::quorum::distrusted_log::DistrustedLog;
use crate::quorum::messages::Fetch;

impl Quorum {
    /// Lets this node vote only after it has seen the log ends of all other voters that are not
    /// `gone`, or has heard from some of them for as long as `patience`. A majority of the others
    /// elects a leader without it.
    pub fn distrust_log(&mut self, patience: Option<Duration>, gone: BTreeSet<BrokerId>) {
        self.distrusted = Some(DistrustedLog::new(patience, gone));
    }

    /// Notes that this node's distrusted log lacks records that were committed up to this log end.
    /// For a candidate that lacks them too, it votes only after it has seen the log ends of all
    /// other voters, however long that takes.
    pub fn lacks_committed(&mut self, committed: OffsetAndEpoch) {
        if let Some(distrusted) = &mut self.distrusted {
            distrusted.lacks(committed);
        }
    }

    /// Notes that this node has caught up with a leader, which has committed a record since this
    /// node's start.
    pub fn trust_log(&mut self) {
        self.distrusted = None;
        self.forgotten = None;
        self.awaited_observers.clear();
        self.lowest_epoch = LeaderEpoch::default();
    }

    /// Sets the observers that may have newer metadata than all voters. While there are any, this
    /// node neither votes nor stands for election.
    pub fn await_observers(&mut self, observers: Vec<BrokerId>) {
        self.awaited_observers = observers;
    }

    /// Returns those observers.
    pub fn awaited_observers(&self) -> &[BrokerId] {
        &self.awaited_observers
    }

    /// Returns the absent voters whose logs this node must see before it votes for one that is
    /// present.
    pub fn awaited_voters(&self) -> Vec<BrokerId> {
        let others = self.voters.others(self.config.me.id);

        self.distrusted.as_ref().map(|distrusted| distrusted.awaited(others)).unwrap_or_default()
    }

    /// Returns whether the wait for them ends by itself.
    pub fn has_wait_limit(&self) -> bool {
        self.distrusted.as_ref().is_none_or(DistrustedLog::has_limit)
    }

    /// Returns the node with the longest log, among this one and the voters that it has heard from
    /// since its crash.
    pub fn longest_log(&self, log: &Log) -> BrokerId {
        let other = self.distrusted.as_ref().and_then(DistrustedLog::longest);

        other
            .filter(|(_, log_end)| *log_end >= self.log_end(log))
            .map_or(self.config.me.id, |(voter, _)| voter)
    }

    /// Notes the log end in a fetch. A voter that has lost its directory has nothing that was
    /// committed with its vote.
    pub(super) fn saw_fetch(&mut self, now: Instant, fetch: &Fetch) {
        let nothing = OffsetAndEpoch { epoch: LeaderEpoch(-1), end: Offset(0) };

        self.saw_log(
            now,
            fetch.by.id,
            if self.voters.holds(fetch.by) { fetch.tip } else { nothing },
        );
    }

    /// Notes the log end of another voter.
    pub(super) fn saw_log(&mut self, now: Instant, voter: BrokerId, log_end: OffsetAndEpoch) {
        if let Some(distrusted) = &mut self.distrusted
            && self.voters.nodes().any(|known| known == voter)
        {
            distrusted.saw(now, voter, log_end, self.config.times.election * 2);
        }
    }

    /// Returns whether a candidate with this log end has all records that this node may have lost.
    pub(super) fn covers_lost_records(&self, candidate: BrokerId, log_end: OffsetAndEpoch) -> bool {
        if !self.awaited_observers.is_empty() {
            return false;
        }
        let Some(distrusted) = &self.distrusted else { return true };

        distrusted.allows_vote(&self.voters.others(self.config.me.id), candidate, log_end)
    }
}
