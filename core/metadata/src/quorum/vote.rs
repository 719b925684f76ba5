//! Elections: requesting votes and granting them.

use std::collections::BTreeSet;

use quipu_log::log::Log;
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};
use quipu_protocol::time::Instant;

use crate::quorum::Quorum;
use crate::quorum::election_state::ElectionState;
use crate::quorum::leader_state::LeaderState;
use crate::quorum::messages::{QuorumAnswer, QuorumRequest, Vote};
use crate::quorum::outputs::Output;
use crate::quorum::role::{CandidateState, QuorumRole};
use crate::quorum::voter_set::{Voter, Voters};

/// The two rounds of an election (KIP-996).
#[derive(Clone, Copy, PartialEq, Eq)]
enum Round {
    /// Asks whether the voters would vote, without a new epoch.
    PreVote,
    /// Asks for their votes in the next epoch.
    Vote,
}

impl Quorum {
    /// Returns the end of the log. If no record is left after a snapshot, the snapshot gives the
    /// epoch of the last record.
    pub fn log_end(&self, log: &Log) -> OffsetAndEpoch {
        let epoch = log.epochs().last().map_or(LeaderEpoch(-1), |last| last.epoch);
        OffsetAndEpoch {
            epoch: epoch.max(self.snapshot.map_or(epoch, |snapshot| snapshot.epoch)),
            end: log.end(),
        }
    }

    /// Acts on a missing leader: a voter stands for election, an observer asks the other nodes for
    /// the leader.
    pub(super) fn stand(&mut self, now: Instant, log: &Log, out: &mut Vec<Output>) {
        self.attempts = self.attempts.saturating_add(1);
        if self.may_stand() && !self.must_not_form() {
            // The previous leader may still be alive, and configured nodes may have become the voters
            // while this one was away. If one of them names a leader, this node follows it.
            let voters = self.voters.ids();
            let listed = self.config.listed.iter().copied().filter(|id| !voters.contains(id));
            let asked: BTreeSet<BrokerId> =
                listed.chain(self.election.leader).filter(|id| *id != self.config.me.id).collect();
            for node in asked {
                self.ask(node, QuorumRequest::Fetch(self.fetch(log)), out);
            }

            let named = matches!(self.role, QuorumRole::Unattached { named: true, .. });
            // A pre-vote is of no use if this node's own vote is enough.
            let round =
                if !named && self.voters.needed() > 1 { Round::PreVote } else { Round::Vote };
            self.canvass(now, round, log, out);
        } else {
            self.ask_around(now, log, out);
        }
    }

    fn canvass(&mut self, now: Instant, round: Round, log: &Log, out: &mut Vec<Output>) {
        let me = self.config.me;
        let pre = round == Round::PreVote;

        if !pre {
            let epoch = LeaderEpoch(self.election.epoch.0 + 1).max(self.lowest_epoch);
            self.elect(ElectionState { epoch, voted: Some(me), leader: None }, out);
        }

        let vote = Vote { pre, candidate: me, tip: self.log_end(log) };
        let others = self.voters.others(me.id);
        let asked = others
            .into_iter()
            .map(|id| (id, self.ask(id, QuorumRequest::Vote(vote), out)))
            .collect();
        let until = self.patience(now);
        let has_own_vote = self.is_voter() && self.covers_lost_records(me.id, vote.tip);
        let own = has_own_vote.then_some((me.id, me.directory));

        self.role = QuorumRole::Canvassing(CandidateState {
            pre,
            until,
            asked,
            granted: own.into_iter().collect(),
        });

        self.count_votes(now, log, out);
    }

    /// Asks all voters and the configured nodes for the leader. Each answers with the leader that
    /// it knows. The previous leader is asked too: it may be a voter that this log does not have yet.
    fn ask_around(&mut self, now: Instant, log: &Log, out: &mut Vec<Output>) {
        self.role = QuorumRole::Unattached { until: now + self.asks_after(), named: false };
        let me = self.config.me.id;
        let listed = self.config.listed.iter().copied().chain(self.election.leader);
        let listed = listed.filter(|id| *id != me);
        let asked: BTreeSet<BrokerId> = self.voters.others(me).into_iter().chain(listed).collect();
        for node in asked {
            self.ask(node, QuorumRequest::Fetch(self.fetch(log)), out);
        }
    }

    /// Handles a request for a vote in the current epoch.
    pub(super) fn asked_for_vote(
        &mut self,
        now: Instant,
        from: BrokerId,
        correlation: u64,
        vote: &Vote,
        log: &Log,
        out: &mut Vec<Output>,
    ) {
        self.saw_log(now, from, vote.tip);

        let long_enough = vote.tip >= self.log_end(log) && self.covers_lost_records(from, vote.tip);
        let granted = if vote.pre {
            // A node that has a leader does not grant pre-votes.
            long_enough && !matches!(self.role, QuorumRole::Following(_) | QuorumRole::Leading(_))
        } else {
            let free = self.election.voted.is_none_or(|voted| voted == vote.candidate);
            long_enough && free && self.election.leader.is_none()
        };
        // A candidate with records belongs to a quorum that already exists. It does not form a
        // second one.
        let granted = granted && (vote.tip.end > Offset(0) || !self.must_not_form());
        if granted && !vote.pre {
            self.elect(ElectionState { voted: Some(vote.candidate), ..self.election }, out);
            self.role = self.unattached(now);

            // A node that has forgotten epochs votes only after it has heard from all voters.
            self.forgotten = None;
        }
        let by = self.config.me;
        let leader = self.election.leader;
        self.reply(from, correlation, QuorumAnswer::Vote { by, granted, leader }, out);
    }

    /// Counts a vote, if it is granted.
    pub(super) fn got_vote(
        &mut self,
        now: Instant,
        from: BrokerId,
        correlation: u64,
        granted_by: Option<Voter>,
        log: &Log,
        out: &mut Vec<Output>,
    ) {
        let voter = granted_by.filter(|by| self.voters.holds(*by) && by.id == from);
        let Some(by) = voter else { return };
        let QuorumRole::Canvassing(canvass) = &mut self.role else { return };
        if canvass.asked.get(&from) == Some(&correlation) {
            canvass.granted.insert(by.id, by.directory);
            self.count_votes(now, log, out);
        }
    }

    /// Continues the election if there are enough votes.
    pub(super) fn count_votes(&mut self, now: Instant, log: &Log, out: &mut Vec<Output>) {
        let QuorumRole::Canvassing(canvass) = &self.role else { return };
        if canvass.granted.len() < self.voters.needed() {
            return;
        }

        if canvass.pre {
            self.canvass(now, Round::Vote, log, out);
        } else if self.is_kept() {
            let forming = matches!(self.voters, Voters::Forming(_));
            let forms = forming.then(|| canvass.granted.clone());

            self.attempts = 0;
            self.role = QuorumRole::Leading(LeaderState::new(log.end(), now));
            self.elect(ElectionState { leader: Some(self.config.me.id), ..self.election }, out);
            out.push(Output::Lead { epoch: self.election.epoch, forms });
            self.log_changes = true;
        }
    }
}
