//! What a node knows of the other voters while it cannot trust its own metadata log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;

use crate::crash_election::{self, Evidence, Verdict, Witness};

/// What a node that has crashed, or has truncated its log, has learned of the other voters' logs.
#[derive(Clone, Debug)]
pub(super) struct DistrustedLog {
    /// The log ends of the voters that have asked for a vote or for records.
    pub(super) log_ends: BTreeMap<BrokerId, OffsetAndEpoch>,
    /// The voters that were gone before the crash. They are not awaited.
    gone: BTreeSet<BrokerId>,
    /// How much longer the node waits for the other voters. `None` means for ever.
    patience: Option<Duration>,
    /// When another voter was last heard.
    heard: Option<Instant>,
    /// A log end that may be committed, and that the node's own log is known not to reach.
    committed: Option<OffsetAndEpoch>,
}

impl DistrustedLog {
    pub(super) fn new(patience: Option<Duration>, gone: BTreeSet<BrokerId>) -> DistrustedLog {
        DistrustedLog { log_ends: BTreeMap::new(), gone, patience, heard: None, committed: None }
    }

    /// Notes a committed log end that the node's own log does not reach.
    pub(super) fn lacks(&mut self, committed: OffsetAndEpoch) {
        self.committed = self.committed.max(Some(committed));
    }

    /// Notes the log end of another voter. A voter without a leader is heard at least once per
    /// `interval`.
    pub(super) fn saw(
        &mut self,
        now: Instant,
        voter: BrokerId,
        log_end: OffsetAndEpoch,
        interval: Duration,
    ) {
        self.log_ends.insert(voter, log_end);

        // The time in which this node is cut off from all voters says nothing about the absent
        // ones.
        let waited = self
            .heard
            .replace(now)
            .map_or(Duration::ZERO, |before| now.since(before).min(interval));
        self.patience = self.patience.map(|patience| patience.saturating_sub(waited));
    }

    /// Returns those of these voters that are still awaited, once another one has been heard.
    pub(super) fn awaited(&self, mut voters: Vec<BrokerId>) -> Vec<BrokerId> {
        let is_awaited = |voter: &BrokerId| {
            self.is_lacked_by_all()
                || self.patience != Some(Duration::ZERO) && !self.gone.contains(voter)
        };

        voters.retain(|voter| {
            self.heard.is_some() && !self.log_ends.contains_key(voter) && is_awaited(voter)
        });
        voters
    }

    /// Returns the voter with the longest log that was seen, and its log end.
    pub(super) fn longest(&self) -> Option<(BrokerId, OffsetAndEpoch)> {
        self.log_ends
            .iter()
            .map(|(voter, log_end)| (*voter, *log_end))
            .max_by_key(|(_, log_end)| *log_end)
    }

    /// Returns whether the wait ends by itself.
    pub(super) fn has_limit(&self) -> bool {
        self.patience.is_some() && !self.is_lacked_by_all()
    }

    /// Returns whether a candidate with this log end may get the node's vote, given the other voters.
    pub(super) fn allows_vote(
        &self,
        voters: &[BrokerId],
        candidate: BrokerId,
        log_end: OffsetAndEpoch,
    ) -> bool {
        let shows_loss = self.committed > Some(log_end);
        let may_have_more = |voter: &BrokerId| match self.log_ends.get(voter) {
            Some(seen) => *seen > log_end,
            None => shows_loss || !self.gone.contains(voter),
        };

        // A majority needs another voter, which judges its own log by the same rule.
        let own = if self.patience.is_some() { Witness::Whole } else { Witness::Unreliable };
        let evidence = Evidence {
            best: candidate,
            awaited: voters.iter().copied().filter(may_have_more).collect(),
            witnesses: vec![own, Witness::Whole],
            shows_loss,
        };

        match crash_election::verdict(evidence) {
            Verdict::Elect(_) => true,
            Verdict::Likely(..) => self.patience == Some(Duration::ZERO),
            Verdict::Doubtful(..) | Verdict::Nobody => false,
        }
    }

    /// Returns whether records are known to be committed that no log seen so far has.
    fn is_lacked_by_all(&self) -> bool {
        self.committed > self.longest().map(|(_, log_end)| log_end)
    }
}
