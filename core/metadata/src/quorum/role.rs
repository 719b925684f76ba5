//! The role of a node, with the state that it has in it: follower, candidate or leader.

use std::collections::BTreeMap;

use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_protocol::ids::{BrokerId, Offset};
use quipu_protocol::time::Instant;

use crate::quorum::leader_state::LeaderState;
use crate::quorum::snapshot_pieces::Gathering;

/// The current role of a node.
#[derive(Clone, Debug)]
pub(super) enum QuorumRole {
    /// It knows no leader. At `until` it stands for election, or, as an observer, asks other nodes
    /// for the leader.
    Unattached {
        until: Instant,
        /// The last leader has named it as a successor, so it needs no pre-vote.
        named: bool,
    },
    /// It requests votes or pre-votes (KIP-996).
    Canvassing(CandidateState),
    /// It follows a leader.
    Following(FollowerState),
    /// It leads.
    Leading(LeaderState),
}

/// The votes that a candidate has requested.
#[derive(Clone, Debug)]
pub(super) struct CandidateState {
    /// Whether these are pre-votes.
    pub(super) pre: bool,
    /// When the candidate gives up.
    pub(super) until: Instant,
    pub(super) asked: BTreeMap<BrokerId, u64>,
    /// The nodes that have granted their vote, with the directories of their logs.
    pub(super) granted: BTreeMap<BrokerId, [u8; 16]>,
}

/// The state of a follower.
#[derive(Clone, Debug)]
pub(super) struct FollowerState {
    pub(super) leader: BrokerId,
    /// When the follower gives up the leader, unless it hears from it.
    pub(super) until: Instant,
    /// The number of the request in flight, and when to retry it.
    pub(super) under_way: Option<(u64, Instant)>,
    /// The snapshot that is being fetched, if the leader's log no longer has the records after this
    /// one.
    pub(super) gathering: Option<Gathering>,
    /// True once the leader has confirmed, in this epoch, that this log is a prefix of its own.
    pub(super) agrees: bool,
    /// The flushed offset that the leader was last sent.
    pub(super) reported_flushed: Offset,
    /// The end of an older epoch of this log. The leader is asked about it before anything is
    /// truncated.
    pub(super) older: Option<OffsetAndEpoch>,
}

impl FollowerState {
    pub(super) fn new(leader: BrokerId, until: Instant) -> FollowerState {
        FollowerState {
            leader,
            until,
            under_way: None,
            gathering: None,
            agrees: false,
            reported_flushed: Offset(0),
            older: None,
        }
    }

    pub(super) fn next_deadline(&self) -> Instant {
        self.under_way.map_or(self.until, |(_, again)| again.min(self.until))
    }
}
