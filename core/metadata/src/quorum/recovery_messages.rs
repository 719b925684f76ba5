//! The messages with which a node looks at the others before it recovers the quorum.

use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_protocol::ids::LeaderEpoch;
use serde::{Deserialize, Serialize};

use crate::quorum::messages::Piece;

/// A question or an answer. They belong to no epoch, and count from any data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecoveryMessage {
    /// Asks for the state of a node.
    DescribeNode,
    /// The state of the sender.
    Node(NodeState),
    /// Asks for a snapshot of the whole metadata log, from this byte on.
    FetchMetadata(u64),
    /// A piece of that snapshot.
    Metadata(Piece),
}

/// What a node knows of the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeState {
    /// Its epoch of the quorum.
    pub epoch: LeaderEpoch,
    /// The end of its metadata log.
    pub log_end: OffsetAndEpoch,
    /// The newest leader epoch in its logs of partitions.
    pub newest_leader_epoch: LeaderEpoch,
    /// Its data directory, unless it withholds its vote until an absent voter returns.
    pub votes_with: Option<[u8; 16]>,
    /// Whether it leads, follows a leader, or has decided to recover.
    pub has_leader: bool,
    /// Whether it was started with `--recover-quorum`.
    pub is_told_to_recover: bool,
    /// Whether its data directory is a copy.
    pub is_copy: bool,
}
