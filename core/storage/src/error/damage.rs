//! The ways in which a log, a batch or a small file can differ from what was written,
//! and the errors of reads that find such damage.

use quipu_protocol::ids::{LeaderEpoch, Offset};
use quipu_protocol::record::batch::BatchError;

use crate::disk::DiskError;

/// Damage that recovery has found in one log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LogDamage {
    /// The recovery point names a log without a directory.
    #[error("its directory is missing")]
    DirectoryMissing,
    /// The recovery point names a segment without a file.
    #[error("{path} (offset {base} on) is missing")]
    SegmentMissing {
        /// The path of the file.
        path: String,
        /// The base offset of the segment.
        base: Offset,
    },
    /// No segment is left.
    #[error("the segments of {dir} that the recovery point names are missing")]
    NoSegments {
        /// The directory of the log.
        dir: String,
    },
    /// A segment file has another length than was synced.
    #[error("{path} is damaged at byte {} (offset {base} on): it has {bytes} bytes, {synced} were \
             synced", .bytes.min(.synced))]
    WrongLength {
        /// The path of the file.
        path: String,
        /// The base offset of the segment.
        base: Offset,
        /// The length of the file.
        bytes: u64,
        /// The length in the recovery point.
        synced: u64,
    },
    /// A batch is invalid, or not the expected one.
    #[error("{path} is damaged at byte {position} (offset {offset}): {defect}")]
    BadBatch {
        /// The path of the file.
        path: String,
        /// The position of the batch in the file.
        position: u64,
        /// The offset that was expected there.
        offset: Offset,
        /// What is wrong with the batch.
        defect: BatchDefect,
    },
    /// The log would be truncated after this damage, but the disk has no room to keep the bytes.
    #[error(
        "{0}, and the disk has no room to set the later records aside. Free some space, and \
         restart the broker"
    )]
    NoRoomForTail(Box<LogDamage>),
    /// A segment does not begin where the previous one ends.
    #[error("the log {dir} ends at offset {end}, the next segment begins at {next}")]
    MissingOffsets {
        /// The directory of the log.
        dir: String,
        /// The end of the previous segment.
        end: Offset,
        /// The base offset of the next segment.
        next: Offset,
    },
    /// The recovery point names a snapshot without a file.
    #[error("{path} is missing")]
    SnapshotMissing {
        /// The path of the file.
        path: String,
    },
    /// The newest snapshot is invalid.
    #[error("{path} is damaged: its checksum does not match its contents")]
    SnapshotDamaged {
        /// The path of the file.
        path: String,
    },
    /// Batches that recovery needs cannot be read.
    #[error(transparent)]
    Unreadable(ReadError),
}

/// The reason why the bytes at a position of a segment are not the next batch.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BatchDefect {
    /// The header or the checksum is invalid.
    #[error("{0}")]
    Malformed(BatchError),
    /// The batch is longer than the rest of the segment.
    #[error("the batch claims {size} bytes, {left} are there")]
    Incomplete {
        /// The size in the header.
        size: u64,
        /// The rest of the segment, in bytes.
        left: u64,
    },
    /// The offsets of the batch are negative or overflow.
    #[error("a batch with base offset {base} and last offset delta {delta} cannot be")]
    ImpossibleOffsets {
        /// The base offset in the header.
        base: Offset,
        /// The last offset delta in the header.
        delta: i32,
    },
    /// The batch does not follow the previous one.
    #[error("offset {expected} must come here, the batch has base offset {base}")]
    UnexpectedOffset {
        /// The end of the previous batch.
        expected: Offset,
        /// The base offset in the header.
        base: Offset,
    },
    /// The batch ends after the next segment begins.
    #[error("the segment ends at offset {segment_end}, the batch at {batch_end}")]
    BeyondSegment {
        /// The end of the segment.
        segment_end: Offset,
        /// The end of the batch.
        batch_end: Offset,
    },
    /// The leader epoch decreases.
    #[error("leader epoch {epoch} comes after {previous}")]
    OlderEpoch {
        /// The epoch of the batch.
        epoch: LeaderEpoch,
        /// The epoch of the previous batch.
        previous: LeaderEpoch,
    },
    /// The first batch does not have the timestamp that was recorded for the segment.
    #[error("the segment begins with another batch than the one that was written there")]
    OtherFirstBatch,
    /// The batch is not the one that the recovery point ends with.
    #[error("another batch than the recovery point names lies here (base offset {base})")]
    OtherLastBatch {
        /// The base offset in the header.
        base: Offset,
    },
}

/// The reason why a file with a checksum cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChecksumError {
    /// The file does not begin with a header.
    #[error("it is {bytes} bytes and does not begin as such a file does")]
    NoHeader {
        /// The length of the file.
        bytes: usize,
    },
    /// The file has another length than its header says.
    #[error("it is {bytes} bytes, its header says {claimed} after the first {header}")]
    WrongLength {
        /// The length of the file.
        bytes: usize,
        /// The length of the contents, according to the header.
        claimed: u64,
        /// The length of the header.
        header: usize,
    },
    /// The checksum is wrong.
    #[error("its checksum does not match its contents")]
    Mismatch,
    /// The file is intact, but has another format.
    #[error("it has format version {found}, this program reads version {expected}")]
    OtherVersion {
        /// The version of the file.
        found: u32,
        /// The version that this program reads.
        expected: u32,
    },
}

/// The reason why a part of a log cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The log or the offset does not exist: it was deleted, is below the log start offset, or is
    /// not written yet.
    #[error("{0}")]
    Gone(String),
    /// The bytes on disk differ from those that were written. The message names the file, the byte
    /// and the offset. Nothing of the damaged batch is served.
    #[error("{0}")]
    Damaged(String),
    /// The disk failed.
    #[error("the disk failed: {0}")]
    Io(DiskError),
    /// The records are in the remote storage, and cannot be read now. The local log is intact.
    #[error("{0}")]
    Remote(String),
}
