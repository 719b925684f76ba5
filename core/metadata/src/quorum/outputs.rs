//! What the quorum asks its caller to do.

use std::collections::BTreeMap;

use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};
use quipu_protocol::record::Batch;

use crate::quorum::conflict::Conflict;
use crate::quorum::election_state::{ElectionState, WriteId};
use crate::quorum::messages::Message;

/// Work for the caller, which must be done in order.
#[derive(Debug)]
pub enum Output {
    /// Make the election state durable, then call [`super::Quorum::kept`] with the same number.
    Keep(WriteId, ElectionState),
    /// Send a message to a node. It may get lost.
    Send(BrokerId, Message),
    /// Answer a fetch with the records from that offset on, or with none if it is the log end.
    Serve(ServingRecords),
    /// Answer with a piece of a snapshot. If there is a newer snapshot by now, answer with its id
    /// ([`super::messages::QuorumAnswer::Snapshot`]).
    ServePiece(ServingPiece),
    /// The leader's snapshot is complete: check that it can be read, make it durable, then call
    /// [`super::Quorum::snapshot_kept`].
    KeepSnapshot(OffsetAndEpoch, Vec<u8>),
    /// The snapshot is durable: start an empty log at its end, and continue from its contents.
    BeginAt(OffsetAndEpoch),
    /// This node is the leader now: append the first record of the epoch.
    Lead {
        /// The epoch.
        epoch: LeaderEpoch,
        /// The voters, if this election forms the quorum. The record must list them.
        forms: Option<BTreeMap<BrokerId, [u8; 16]>>,
    },
    /// Append these batches, with the offsets and epochs that the leader has set.
    Take(Vec<Batch>),
    /// Truncate the log to this end offset.
    Cut(Offset),
    /// Raise the high watermark to this offset.
    Commit(Offset),
    /// Log a warning for the operator.
    Warn(String),
    /// The leader has changed, or there is none. Decisions of this node that are not committed are
    /// no longer its own to make.
    Leader(LeaderEpoch, Option<BrokerId>),
    /// A guarantee of the quorum is violated. This node must stop, and an operator must
    /// investigate.
    Fatal(Conflict),
}

/// A fetch that the leader must answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServingRecords {
    /// The node that has fetched.
    pub to: BrokerId,
    /// The correlation number of the fetch.
    pub correlation: u64,
    /// The epoch in which this node leads.
    pub epoch: LeaderEpoch,
    /// The offset to read from.
    pub from: Offset,
    /// The high watermark.
    pub high: Offset,
}

/// A request for a piece of a snapshot that the leader must answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServingPiece {
    /// The node that has asked.
    pub to: BrokerId,
    /// The correlation number of the request.
    pub correlation: u64,
    /// The epoch in which this node leads.
    pub epoch: LeaderEpoch,
    /// The snapshot.
    pub of: OffsetAndEpoch,
    /// The position of the first requested byte.
    pub from: u64,
}
