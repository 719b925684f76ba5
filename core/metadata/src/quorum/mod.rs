//! Elects the leader of the metadata log and replicates that log: pull-based Raft like KRaft
//! (KIP-595, KIP-853, KIP-996), over the same log type as partitions.
//!
//! This module reads the log and never changes it. It returns [`Output`]s, which the caller carries
//! out in order. Then the caller calls [`Quorum::settle`], until there are no more outputs. Four
//! rules keep the quorum consistent:
//!
//! - No message of an epoch is sent before the epoch, and the vote in it, are durable.
//! - A voter's records count up to its flushed offset. Nothing is committed in an epoch before the
//!   epoch's own first record.
//! - An answer is used only if it belongs to the request in flight: a stale "diverging" must not
//!   truncate a log.
//! - A node that led an epoch and has restarted never leads in that epoch again.

mod cautious_votes;
pub mod config;
pub mod conflict;
mod distrusted_log;
pub mod election_state;
mod election_timeouts;
mod follower;
mod forgotten_epochs;
mod jitter;
mod leader;
pub mod leader_state;
pub mod messages;
mod outgoing;
pub mod outputs;
mod persist_election_state;
pub mod recovery_messages;
mod role;
mod snapshot;
pub mod snapshot_pieces;
mod vote;
pub mod voter_set;

#[cfg(test)]
mod tests;

use std::time::Duration;

use std::collections::BTreeSet;

use quipu_log::log::Log;
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_protocol::ids::{BrokerId, LeaderEpoch};
use quipu_protocol::time::Instant;

use crate::quorum::distrusted_log::DistrustedLog;
use crate::quorum::messages::{Body, Message, QuorumRefusal, QuorumRequest};
use crate::quorum::outgoing::Outgoing;
use crate::quorum::role::{FollowerState, QuorumRole};

pub use crate::quorum::config::{Config, QuorumTimeouts};
pub use crate::quorum::election_state::{ElectionState, ElectionStateError, WriteId};
pub use crate::quorum::leader_state::NodeProgress;
pub use crate::quorum::outputs::{Output, ServingPiece, ServingRecords};
pub use crate::quorum::voter_set::{Voter, Voters};

/// After the leader is lost, voters stand for election in turns, which are this fraction of the
/// election timeout apart. That is long enough for all voters to notice the loss, and for one to be
/// elected.
const TURNS: u32 = 20;

/// How long another broker needs, after its handshake, to report that this data directory is an
/// out-of-date copy.
const OBJECTS_WITHIN: Duration = Duration::from_millis(100);

/// One node of the quorum: a voter or an observer.
#[derive(Clone, Debug)]
pub struct Quorum {
    config: Config,
    voters: Voters,
    election: ElectionState,
    role: QuorumRole,
    outgoing: Outgoing,
    /// The correlation id of the last request that this node sent. No id is used twice.
    last_correlation: u64,
    /// How many times this node has stood for election or asked for the leader since it last had
    /// one.
    attempts: u32,
    /// The newest durable snapshot, if there is one. The log continues it and reaches at least as
    /// far.
    snapshot: Option<OffsetAndEpoch>,
    /// Whether a record that may not be committed yet removes this node from the voters, see
    /// [`Quorum::set_leaving`].
    is_leaving: bool,
    /// Whether this node does not stand for election, see [`Quorum::abstain`].
    abstains: bool,
    /// The observers that may have newer metadata, see [`Quorum::await_observers`].
    awaited_observers: Vec<BrokerId>,
    /// The lowest epoch in which this node asks for votes, see [`Quorum::skip_to`].
    lowest_epoch: LeaderEpoch,
    /// Whether this node must not form a quorum because one exists already, see
    /// [`Quorum::know_cluster`].
    knows_cluster: bool,
    /// Whether outputs that change the log are not carried out yet. Until then, decisions based on
    /// the log have to wait.
    log_changes: bool,
    /// Set from a start that may have lost records until this node has caught up with a leader.
    distrusted: Option<DistrustedLog>,
    /// Set from a start that may have lost epochs until this node has voted or caught up.
    forgotten: Option<ForgottenEpochs>,
}

/// The voters that have told their epochs to a node that may have forgotten some.
#[derive(Clone, Debug)]
struct ForgottenEpochs {
    /// The last correlation number before this run's. An answer to an earlier run may be older
    /// than the forgotten epochs.
    asked_after: u64,
    answered: BTreeSet<BrokerId>,
}

impl Quorum {
    /// Creates a node after a start, from the election state on its disk. It does not lead, even if
    /// it did before. A voter that needs no other stands for election at the first
    /// [`Quorum::tick`].
    pub fn new(config: Config, voters: Voters, found: ElectionState, now: Instant) -> Quorum {
        let mut quorum = Quorum {
            role: QuorumRole::Unattached { until: now, named: false },
            outgoing: Outgoing::default(),
            // An answer to the previous run must not match a request of this one.
            last_correlation: config.seed >> 1,
            attempts: 0,
            snapshot: None,
            is_leaving: false,
            abstains: false,
            awaited_observers: Vec::new(),
            lowest_epoch: LeaderEpoch::default(),
            knows_cluster: false,
            log_changes: false,
            distrusted: None,
            forgotten: None,
            config,
            voters,
            election: found,
        };

        if found.leader == Some(quorum.config.me.id) {
            quorum.election.leader = None;
        }

        quorum.role = match quorum.election.leader {
            Some(leader) => {
                QuorumRole::Following(FollowerState::new(leader, now + quorum.config.times.fetch))
            }
            None if quorum.is_majority() => {
                QuorumRole::Unattached { until: now + quorum.config.leads_after, named: false }
            }
            None => quorum.unattached(now),
        };

        quorum
    }

    /// Notes that the election state is durable up to this write.
    pub fn kept(&mut self, now: Instant, write: WriteId, log: &Log, out: &mut Vec<Output>) {
        self.outgoing.kept(write, out);
        if self.is_kept() {
            // This node's vote for itself counts only once it is durable.
            self.count_votes(now, log, out);
        }
        self.go_on(now, log, out);
    }

    /// Handles a message.
    pub fn receive(
        &mut self,
        now: Instant,
        from: BrokerId,
        message: Message,
        log: &Log,
        out: &mut Vec<Output>,
    ) {
        if message.epoch > self.election.epoch {
            self.adopt(now, message.epoch, out);
        }

        if matches!(message.body, Body::Answer(_)) {
            self.saw_epoch(from, message.correlation);
        }

        let stale = message.epoch < self.election.epoch;
        match message.body {
            Body::Question(_) if stale => {
                self.answer(from, message.correlation, QuorumRefusal::Epoch, out)
            }
            Body::Question(request) => {
                self.request(now, from, message.correlation, request, log, out)
            }
            Body::Answer(_) if stale => {}
            Body::Answer(answer) => self.answered(now, from, message.correlation, answer, log, out),
            Body::Flushed(_) if stale => {}
            Body::Flushed(to) => self.acknowledged(from, to),
        }

        self.go_on(now, log, out);
    }

    /// Continues after the outputs were carried out, or after the log has changed by an append or a
    /// flush.
    pub fn settle(&mut self, now: Instant, log: &Log, out: &mut Vec<Output>) {
        self.log_changes = false;
        self.go_on(now, log, out);
    }

    fn go_on(&mut self, now: Instant, log: &Log, out: &mut Vec<Output>) {
        if self.log_changes {
            return;
        }

        match &self.role {
            QuorumRole::Leading(_) => self.lead_on(now, log, out),
            QuorumRole::Following(_) => self.follow_on(now, log, out),
            QuorumRole::Unattached { .. } | QuorumRole::Canvassing(_) => {}
        }
    }

    /// Notes that a cluster exists. If this node's log has no quorum yet, it no longer forms one
    /// and does not vote for the first leader of another one. It waits for a leader of the existing
    /// cluster.
    pub fn know_cluster(&mut self) {
        self.knows_cluster = true;
    }

    /// Returns whether this node must not take part in forming a quorum, because one exists
    /// already.
    pub fn must_not_form(&self) -> bool {
        self.knows_cluster && matches!(self.voters, Voters::Forming(_))
    }

    /// Notes that another broker has completed its handshake. If this node is a majority by itself,
    /// it then needs to wait only a little longer for objections.
    pub fn handshake_completed(&mut self, now: Instant) {
        let soon = now + OBJECTS_WITHIN;
        if let QuorumRole::Unattached { until, .. } = &mut self.role
            && self.voters.holds(self.config.me)
            && self.voters.needed() == 1
            && !matches!(self.voters, Voters::Forming(_))
        {
            *until = soon.min(*until);
        }
    }

    /// Sets the data directory. The new directory has no vote yet.
    pub fn set_directory(&mut self, now: Instant, directory: [u8; 16]) {
        self.config.me.directory = directory;
        if matches!(self.role, QuorumRole::Canvassing(_)) {
            self.role = self.unattached(now);
        }
    }

    /// Sets the voters, as listed in the last such record of the log (KIP-853: voters change as
    /// soon as the record is in the log).
    pub fn set_voters(&mut self, voters: Voters) {
        self.voters = voters;
    }

    /// Sets whether a record that may not be committed yet removes this node from the voters. Such
    /// a node still stands for election, without a vote for itself: the other voters may lack
    /// committed records and could not elect a leader without it (Raft dissertation, 4.2.2).
    pub fn set_leaving(&mut self, is_leaving: bool) {
        self.is_leaving = is_leaving;
    }

    /// Keeps this node from standing for election until it has a leader, or until
    /// [`Quorum::stand_in`].
    pub fn abstain(&mut self) {
        self.abstains = true;
    }

    /// Moves on to a later epoch, and stands for election at once.
    pub fn stand_in(&mut self, now: Instant, epoch: LeaderEpoch, out: &mut Vec<Output>) {
        self.abstains = false;
        self.awaited_observers.clear();
        self.adopt(now, epoch, out);
        self.role = QuorumRole::Unattached { until: now, named: false };
    }

    /// Returns the voters.
    pub fn voters(&self) -> &Voters {
        &self.voters
    }

    /// Returns the current epoch.
    pub fn epoch(&self) -> LeaderEpoch {
        self.election.epoch
    }

    /// Returns the leader of the current epoch, if it is known.
    pub fn leader(&self) -> Option<BrokerId> {
        self.election.leader
    }

    /// Returns whether this node leads or follows a leader. [`Quorum::leader`] may still name a
    /// leader that this node has given up.
    pub fn has_leader(&self) -> bool {
        matches!(self.role, QuorumRole::Leading(_) | QuorumRole::Following(_))
    }

    /// Returns whether this node leads.
    pub fn is_leader(&self) -> bool {
        matches!(self.role, QuorumRole::Leading(_))
    }

    fn request(
        &mut self,
        now: Instant,
        from: BrokerId,
        correlation: u64,
        request: QuorumRequest,
        log: &Log,
        out: &mut Vec<Output>,
    ) {
        match request {
            // A node may only ask in its own name.
            QuorumRequest::Vote(vote) if vote.candidate.id != from => {}
            QuorumRequest::Fetch(fetch) if fetch.by.id != from => {}
            QuorumRequest::Piece(wanted) if wanted.by.id != from => {}
            QuorumRequest::Vote(vote) => {
                self.asked_for_vote(now, from, correlation, &vote, log, out)
            }
            QuorumRequest::Begin => self.begun(now, from, correlation, out),
            QuorumRequest::End { successors } => self.ended(now, from, &successors, out),
            QuorumRequest::Fetch(fetch) => {
                self.saw_fetch(now, &fetch);
                self.fetched_by(now, from, correlation, &fetch, log, out);
            }
            QuorumRequest::Piece(wanted) => self.piece_wanted(now, from, correlation, &wanted, out),
        }
    }

    /// Returns whether a record that is not committed yet removes this node's vote.
    pub fn is_leaving(&self) -> bool {
        self.is_leaving
    }

    /// Returns whether this node stands for election if there is no leader.
    fn may_stand(&self) -> bool {
        (self.is_voter() || self.is_leaving) && !self.abstains && self.awaited_observers.is_empty()
    }

    /// Returns whether this node can be elected by its own vote.
    fn is_majority(&self) -> bool {
        self.is_voter() && self.voters.needed() == 1
    }

    /// Returns whether this node is a voter.
    pub fn is_voter(&self) -> bool {
        self.voters.holds(self.config.me)
    }

    /// Returns the number for the next request.
    fn next_correlation(&mut self) -> u64 {
        self.last_correlation += 1;
        self.last_correlation
    }

    /// Returns the role of a node without a leader. An observer soon asks the other nodes for the
    /// leader.
    fn unattached(&self, now: Instant) -> QuorumRole {
        let until = if self.may_stand() { self.patience(now) } else { now + self.asks_after() };
        QuorumRole::Unattached { until, named: false }
    }

    /// Returns how long an observer waits before it asks for the leader again. This is much shorter
    /// than an election, so a new leader hears from the observer long before it would count as
    /// dead.
    fn asks_after(&self) -> Duration {
        self.config.times.request.min(self.config.times.election) / 4
    }
}
