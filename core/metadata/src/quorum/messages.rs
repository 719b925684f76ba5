//! The messages between the nodes of the quorum.

use std::fmt;

use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};
use quipu_protocol::record::Batch;
use serde::{Deserialize, Serialize};

use crate::quorum::voter_set::Voter;

/// A message, with the epoch of its sender.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Message {
    /// The number of a request, which its answer repeats. Other messages have none.
    pub correlation: u64,
    /// The sender's epoch.
    pub epoch: LeaderEpoch,
    /// The content.
    pub body: Body,
}

/// The content of a message.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Body {
    /// A request, which needs an answer.
    Question(QuorumRequest),
    /// An answer.
    Answer(QuorumAnswer),
    /// A follower's report that it has flushed everything below this offset. Only records that it
    /// has fetched in this epoch count.
    Flushed(Offset),
}

/// A request to another node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QuorumRequest {
    /// Requests a vote.
    Vote(Vote),
    /// Announces that the sender leads this epoch (Kafka: `BeginQuorumEpoch`).
    Begin,
    /// Announces that the sender resigns as leader. It needs no answer (Kafka: `EndQuorumEpoch`).
    End {
        /// The nodes that should stand for election, the most suitable first.
        successors: Vec<BrokerId>,
    },
    /// Requests records.
    Fetch(Fetch),
    /// Requests a piece of a snapshot (Kafka: `FetchSnapshot`, KIP-630).
    Piece(SnapshotFetch),
}

/// A request for a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    /// Whether this is a pre-vote (KIP-996). It asks only whether the vote would be granted, binds
    /// nobody, and does not start a new epoch.
    pub pre: bool,
    /// The candidate.
    pub candidate: Voter,
    /// The end of its log. The node grants its vote only if its own log is not more up to date.
    pub tip: OffsetAndEpoch,
}

/// A request for records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetch {
    /// The node that fetches.
    pub by: Voter,
    /// The end of its log. It fetches from there.
    pub tip: OffsetAndEpoch,
    /// The offset up to which its log is flushed, or [`Fetch::NOT_COUNTED`].
    pub flushed: Offset,
}

impl Fetch {
    /// The flushed offset of a node that must not be part of a majority yet. As an offset, it commits
    /// nothing.
    pub const NOT_COUNTED: Offset = Offset(-1);
}

/// A request for a piece of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotFetch {
    /// The node that fetches.
    pub by: Voter,
    /// The snapshot, identified by its end offset and the epoch of its last record (Kafka:
    /// `SnapshotId`).
    pub of: OffsetAndEpoch,
    /// The position of the first requested byte.
    pub from: u64,
}

/// A piece of a snapshot.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece {
    /// The snapshot.
    pub of: OffsetAndEpoch,
    /// The position of its first byte in the snapshot.
    pub from: u64,
    /// The size of the whole snapshot in bytes.
    pub whole: u64,
    /// The CRC-32C of the whole snapshot.
    pub crc: u32,
    /// The bytes.
    pub bytes: Vec<u8>,
}

impl fmt::Debug for Piece {
    /// Shows the number of bytes instead of the bytes.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Piece { of, from, whole, bytes, .. } = self;
        write!(f, "{} bytes from {from} on, of the {whole} of the snapshot {of:?}", bytes.len())
    }
}

/// An answer to a request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum QuorumAnswer {
    /// Answers a request for a vote.
    Vote {
        /// The node that answers.
        by: Voter,
        /// Whether it grants the vote.
        granted: bool,
        /// The leader of its epoch, if it knows one.
        leader: Option<BrokerId>,
    },
    /// The leader's answer to a fetch: the next records and the high watermark.
    Records {
        /// Whole batches, in order. Between brokers, they are sent unchanged after the message.
        #[serde(skip)]
        batches: Vec<Batch>,
        /// The leader's high watermark.
        high: Offset,
    },
    /// The leader's answer to a fetch if the logs diverge: the last epoch in which they may agree,
    /// and its end offset in the leader's log.
    Diverging(OffsetAndEpoch),
    /// Refuses any request.
    Refused {
        /// The reason.
        why: QuorumRefusal,
        /// The leader of the answering node's epoch, if it knows one.
        leader: Option<BrokerId>,
    },
    /// Confirms `Begin`.
    Heard,
    /// The leader's answer if its log no longer has the records after the other node's, or if
    /// another snapshot was requested. The node must fetch this snapshot.
    Snapshot(OffsetAndEpoch),
    /// The leader's answer to a request for a piece of a snapshot.
    Piece(Piece),
}

/// Why a request is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QuorumRefusal {
    /// The request is from an earlier epoch.
    Epoch,
    /// The node does not lead.
    NotLeader,
}
