//! Changes of the election state, and sending messages: none leaves before the state that it
//! depends on is durable.

use quipu_protocol::ids::{BrokerId, LeaderEpoch};
use quipu_protocol::time::Instant;

use crate::quorum::Quorum;
use crate::quorum::election_state::ElectionState;
use crate::quorum::messages::{Body, Message, QuorumAnswer, QuorumRefusal, QuorumRequest};
use crate::quorum::outputs::Output;
use crate::quorum::role::{FollowerState, QuorumRole};

impl Quorum {
    /// Returns whether the latest election state is durable. Until then, messages wait.
    pub fn is_kept(&self) -> bool {
        self.outgoing.is_kept()
    }

    /// Writes the current election state again.
    pub fn keep_again(&mut self, out: &mut Vec<Output>) {
        self.outgoing.keep(self.election, out);
    }

    /// Changes the election state: to a later epoch, or with a vote or a leader in the current one.
    /// Messages sent after this wait until the change is durable.
    pub(super) fn elect(&mut self, election: ElectionState, out: &mut Vec<Output>) {
        let before = self.election;
        assert!(election.epoch >= before.epoch, "epoch {} after {}", election.epoch, before.epoch);
        let same = election.epoch == before.epoch;
        assert!(
            !same || before.voted.is_none() || before.voted == election.voted,
            "two votes in epoch {}",
            election.epoch
        );
        if election == before {
            return;
        }

        self.election = election;
        self.outgoing.keep(election, out);
        if !same || election.leader != before.leader {
            out.push(Output::Leader(election.epoch, election.leader));
        }
    }

    /// Moves to the later epoch of another node.
    pub(super) fn adopt(&mut self, now: Instant, epoch: LeaderEpoch, out: &mut Vec<Output>) {
        self.attempts = 0;
        self.elect(ElectionState { epoch, voted: None, leader: None }, out);
        self.role = self.unattached(now);
    }

    /// Follows the leader of the current epoch.
    pub(super) fn follow(&mut self, now: Instant, leader: BrokerId, out: &mut Vec<Output>) {
        assert_ne!(leader, self.config.me.id, "it follows itself in epoch {}", self.election.epoch);
        self.abstains = false;
        self.attempts = 0;
        self.elect(ElectionState { leader: Some(leader), ..self.election }, out);
        self.role =
            QuorumRole::Following(FollowerState::new(leader, now + self.config.times.fetch));
    }

    /// Sends a request to a node, and returns its correlation number.
    pub(super) fn ask(
        &mut self,
        to: BrokerId,
        request: QuorumRequest,
        out: &mut Vec<Output>,
    ) -> u64 {
        let correlation = self.next_correlation();
        let body = Body::Question(request);
        self.outgoing.send(to, Message { correlation, epoch: self.election.epoch, body }, out);
        correlation
    }

    /// Refuses a request.
    pub(super) fn answer(
        &mut self,
        to: BrokerId,
        correlation: u64,
        why: QuorumRefusal,
        out: &mut Vec<Output>,
    ) {
        let leader = self.election.leader;
        self.reply(to, correlation, QuorumAnswer::Refused { why, leader }, out);
    }

    /// Answers a request.
    pub(super) fn reply(
        &mut self,
        to: BrokerId,
        correlation: u64,
        answer: QuorumAnswer,
        out: &mut Vec<Output>,
    ) {
        let message =
            Message { correlation, epoch: self.election.epoch, body: Body::Answer(answer) };
        self.outgoing.send(to, message, out);
    }

    /// Sends the leader a message that needs no answer.
    pub(super) fn tell(&mut self, to: BrokerId, body: Body, out: &mut Vec<Output>) {
        self.outgoing.send(to, Message { correlation: 0, epoch: self.election.epoch, body }, out);
    }
}
