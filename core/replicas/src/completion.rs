//! What the replicas wait for from their lanes.

use quipu_metadata::quorum::WriteId;
use quipu_protocol::ids::LogId;

use crate::waiting::delayed_answers::AnswerId;

/// What waits for an operation that is not an append.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Completion {
    /// An answer that waits for the checkpoint that stores the log start offsets.
    Answer(AnswerId),
    /// The clean checkpoint of an orderly shutdown.
    Stop,
    /// The same checkpoint in the lanes of the partitions, if the metadata's lane has to follow.
    RecordsClosed { clean: bool },
    /// The checkpoint that tests a stalled disk.
    StallTest,
    /// The directories of some logs.
    Placements,
    /// The move with this number, which copies a log to another directory.
    Move(u64),
    /// Nothing: only the end of the operation matters.
    Nothing,
    /// A checkpoint that continues with other logs.
    Tidied,
    /// A checkpoint that advances the recovery point.
    Moved,
    /// A checkpoint that stores the start offsets of followed logs, so that their leaders learn
    /// them.
    Starts,
    /// The election state of the quorum.
    Election(WriteId),
    /// A snapshot of the metadata of a cluster.
    Snapshot,
    /// The checkpoint that a snapshot from the quorum's leader must follow.
    BeforeSnapshot,
    /// A new id of the data directory.
    Directory,
    /// The compaction that has written the segment.
    Replaced,
    /// The compaction whose new segments the checkpoint stores.
    CompactionSaved,
    /// A follower that has copied this log anew, and may then join the ISR.
    CopyFinished(LogId),
}
