//! The operations that the machine sends to storage, and the results: plain values, no I/O.

use std::collections::BTreeMap;

use bytes::Bytes;
use quipu_protocol::ids::{LeaderEpoch, LogDirId, LogId, Offset, WriteSequence};
use quipu_protocol::producer_state::ProducerTable;
use quipu_protocol::record::Batch;
use quipu_protocol::time::Timestamp;

use crate::placement::{FoundLogDirs, PlacementChanges};

/// The largest number of logs in one [`StoreOp::Tidy`]. It is small so that appends do not wait
/// long behind it.
pub const TIDIED_AT_ONCE: usize = 16;

/// One operation on the log directory. Those of one log are executed in the order in which they
/// were sent.
#[derive(Clone, Debug)]
pub enum StoreOp {
    /// Creates an empty log.
    Create {
        /// The new log.
        log: LogId,
        /// The topic's name, for people who look at the directory.
        name: String,
        /// Bytes between two entries of the offset index (`index.interval.bytes`).
        index_interval_bytes: u32,
        /// The end of the metadata log when this log was created, and the epoch of its last record.
        /// If the metadata log ends before that later, it is an older copy.
        known_at: (Offset, LeaderEpoch),
    },
    /// Appends batches that already have their offsets and epochs. They must follow the end of the
    /// log. Only batches that a follower copies may leave a gap, where compaction on the leader has
    /// removed others ([`BatchHeader::follows`](quipu_protocol::record::BatchHeader::follows)).
    Append {
        /// The log.
        log: LogId,
        /// What to write. It may be nothing if `roll` is set.
        batches: Vec<Batch>,
        /// Whether to start a new segment, whose base offset is the log end offset.
        roll: bool,
    },
    /// Truncates a log: `to` becomes its log end offset. A truncation also makes a log writable
    /// again after an append failed on a full disk.
    Truncate {
        /// The log.
        log: LogId,
        /// The new log end offset.
        to: Offset,
    },
    /// Copies the records that a `Truncate` is about to remove into a `.diverged` file beside the
    /// segments, durably.
    KeepTail {
        /// The log.
        log: LogId,
        /// The first offset to keep.
        from: Offset,
        /// The log end offset.
        to: Offset,
        /// How long the file stays.
        keep: Keep,
    },
    /// Removes a file that was kept [for a while](Keep::ForAWhile). The lane of its log gets this.
    ExpireTail {
        /// Its path in the log directory.
        path: String,
    },
    /// Removes everything in a log and restarts it, empty, at any offset (Kafka:
    /// `truncateFullyAndStartAt`).
    ///
    /// Segments, indexes, producers and leader epochs are removed; snapshots are kept. After a
    /// crash either the old or the new log is there, complete. Later appends are durable only after
    /// the restart is. If the disk is full, the log refuses appends until a `Truncate` to that
    /// offset arrives, which tries again.
    Restart {
        /// The log.
        log: LogId,
        /// The new log start offset and log end offset.
        at: Offset,
        /// The leader epoch of the records before `at`, if known, for example from a snapshot. It
        /// becomes the newest epoch of the new log, as in a log that was trimmed to its end.
        epoch: Option<LeaderEpoch>,
    },
    /// Moves the log start offset forward and removes the segments that are entirely below it.
    /// Their disk space is free at once. The new start is durable after the next `Checkpoint`, which
    /// also replaces the last segment by an empty one if the log has no records left.
    Trim {
        /// The log.
        log: LogId,
        /// The new log start offset.
        start: Offset,
    },
    /// Puts a segment that the cleaner has written in the place of the segments that it was written
    /// from. If one of them was truncated or removed meanwhile, the new segment is discarded.
    /// [`Stored::replaced`] says which it was. After a crash, either the old segments are there or
    /// the new one.
    Replace {
        /// The log.
        log: LogId,
        /// The new segment.
        with: CleanedSegment,
    },
    /// Notes that a log is compacted below this offset. It is durable after the next `Checkpoint`.
    Compacted {
        /// The log.
        log: LogId,
        /// The first offset that was not compacted yet.
        to: Offset,
    },
    /// Takes an outdated log out of use, and puts an empty one in its place, to which the log is
    /// copied anew. Until `FinishCopy`, a start finds the outdated log again.
    BeginCopy {
        /// The log.
        log: LogId,
    },
    /// Does what `KeepTail` does, with the outdated log of a copy. If the disk is full,
    /// `FinishCopy` sets that whole log aside.
    KeepOutdatedTail {
        /// The log.
        log: LogId,
        /// The first offset to keep.
        from: Offset,
        /// The end offset of the outdated log.
        to: Offset,
    },
    /// Makes the copy of a log the one that a start finds, and removes the outdated log. If the
    /// disk is full, the log refuses appends until a `Truncate` arrives, which tries again.
    FinishCopy {
        /// The log.
        log: LogId,
    },
    /// Removes a copy that is not finished, and uses the outdated log again.
    AbandonCopy {
        /// The log.
        log: LogId,
    },
    /// Removes a log. Its truncated tails are kept in a directory whose name ends with `.aside`.
    Remove {
        /// The log.
        log: LogId,
    },
    /// Does the same for a log that another directory has taken over.
    Vacate {
        /// The log.
        log: LogId,
    },
    /// Takes a log out of use and keeps its files. Its directory gets a name that ends with
    /// `.aside`.
    SetAside {
        /// The log.
        log: LogId,
    },
    /// Replaces the stored high watermarks. They are not synced, so a power loss may remove them.
    HighWatermarks {
        /// Each log with its high watermark.
        marks: Vec<(LogId, Offset)>,
    },
    /// Writes a snapshot of a log's producers at its current end. Recovery then replays only the
    /// batches after it.
    Producers {
        /// The log.
        log: LogId,
        /// The log end offset that the snapshot belongs to.
        at: Offset,
        /// The producers. This copy is not shared.
        table: ProducerTable,
    },
    /// Writes a snapshot of the state that a log adds up to (the metadata image). It replaces the
    /// previous snapshot, unless that one is newer.
    Snapshot {
        /// The log.
        log: LogId,
        /// The first offset that the snapshot does not contain.
        at: Offset,
        /// The leader epoch of the last record in it.
        epoch: LeaderEpoch,
        /// The snapshot.
        bytes: Bytes,
    },
    /// Writes this node's election state in the metadata quorum, durably, in place of the previous
    /// one.
    Election {
        /// The encoded state, at most 4,000 bytes.
        state: Bytes,
    },
    /// Changes the id of the log directory, durably. Used when the directory turns out to be an
    /// older copy of the one with its id.
    Directory {
        /// The new id.
        directory_id: [u8; 16],
    },
    /// Stores which directory has which log, durably, unless [`Stored::lacks_placements`] is set.
    Place(PlacementChanges),
    /// Forgets [`Recovered::crash`], because no election depends on it any more. Each lane gets it.
    ForgetCrash,
    /// Looks at the records that are set aside, since an operator may have removed some.
    ListKept,
    /// Replaces a small file, or removes it.
    Remember(StateFile, Option<Bytes>),
    /// Writes the index files and leader epoch files of these logs, and releases memory and disk
    /// space that a log needs only while it is being written. Recovery works without these files.
    Tidy {
        /// The logs, at most [`TIDIED_AT_ONCE`].
        logs: Vec<LogId>,
    },
    /// Makes all earlier operations durable and then moves the recovery point to the end of each
    /// log of its lane. On a full disk the recovery point stays where it was; the only effect is a
    /// longer recovery.
    Checkpoint {
        /// Set at an orderly shutdown, when no operation follows. The next start then need not read
        /// any file's contents.
        clean: bool,
    },
}

/// How long a truncated tail is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// Until an operator removes it. On a full disk, the truncation fails and tries the copy again.
    UntilRemoved,
    /// Until [`StoreOp::ExpireTail`], or the removal of its log. On a full disk, it is not kept.
    ForAWhile,
}

/// A small file with state of the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StateFile {
    /// How far the scrubber has come.
    ScrubPosition,
    /// It exists if `--recover-quorum` has had its turn, until a start without that flag.
    UsedRecoveryFlag,
    /// A step of the wall clock that has not aged anything yet.
    ClockStep,
    /// The losses of records that no operator has acknowledged. It is empty if it is damaged.
    Losses,
}

impl StoreOp {
    /// Returns the log of an operation that concerns exactly one.
    pub fn log(&self) -> Option<LogId> {
        match self {
            StoreOp::Create { log, .. }
            | StoreOp::Append { log, .. }
            | StoreOp::Truncate { log, .. }
            | StoreOp::KeepTail { log, .. }
            | StoreOp::Restart { log, .. }
            | StoreOp::Trim { log, .. }
            | StoreOp::Replace { log, .. }
            | StoreOp::Compacted { log, .. }
            | StoreOp::BeginCopy { log }
            | StoreOp::KeepOutdatedTail { log, .. }
            | StoreOp::FinishCopy { log }
            | StoreOp::AbandonCopy { log }
            | StoreOp::Remove { log }
            | StoreOp::Vacate { log }
            | StoreOp::SetAside { log }
            | StoreOp::Producers { log, .. }
            | StoreOp::Snapshot { log, .. } => Some(*log),
            StoreOp::HighWatermarks { .. }
            | StoreOp::Election { .. }
            | StoreOp::Directory { .. }
            | StoreOp::Place(_)
            | StoreOp::ForgetCrash
            | StoreOp::ListKept
            | StoreOp::ExpireTail { .. }
            | StoreOp::Remember(..)
            | StoreOp::Tidy { .. }
            | StoreOp::Checkpoint { .. } => None,
        }
    }

    /// Returns about the memory that the operation holds while it waits for the disk, in bytes.
    pub fn weight(&self) -> usize {
        /// What an operation counts besides the bytes of its batches.
        const OPERATION_BYTES: usize = 64;

        let batches = match self {
            StoreOp::Append { batches, .. } => batches.iter().map(Batch::size).sum(),
            StoreOp::Snapshot { bytes, .. } => bytes.len(),
            _ => 0,
        };
        OPERATION_BYTES + batches
    }
}

/// The result of a round of operations. Every operation of its lane with a sequence up to `done` is
/// durable, except for the logs in `failed`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stored {
    /// The last operation of the round.
    pub done: WriteSequence,
    /// The logs for which an operation of this round failed or was refused. None of their
    /// operations in this round count.
    pub failed: Vec<LogFailure>,
    /// Whether every `Checkpoint` and `FinishCopy` of the round has moved the recovery point. On a
    /// full disk it stays where it was, and so do the log start offsets that `Trim` has moved.
    pub kept: bool,
    /// Whether a `Place` has found the disk full. The next one stores its changes, too.
    pub lacks_placements: bool,
    /// Whether removed files still use disk space. Each round frees some of it, even a round
    /// without operations on a log.
    pub more: bool,
    /// The segments that `Replace` has put in their places.
    pub replaced: Vec<(LogId, CleanedSegment)>,
    /// The last segments of the logs that `Truncate` has shortened.
    pub truncated: Vec<(LogId, TruncatedSegment)>,
    /// All records that are set aside in the directory, if they may have changed.
    pub set_aside: Option<Vec<KeptRecords>>,
    /// Free bytes on the volume after the round.
    pub free_bytes: u64,
    /// The size of the volume in bytes.
    pub total_bytes: u64,
}

/// Why the operations of one log failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogFailure {
    /// The log.
    pub log: LogId,
    /// True if the disk is full or no more files can be opened. The partly written batches of the
    /// failed append are removed, and the log refuses further appends until a `Truncate` arrives.
    /// False if the log is damaged and now offline. (A disk failure does not concern a single log:
    /// the whole round returns an error, and the log directory is not used any more.)
    pub full: bool,
    /// A message for people.
    pub message: String,
}

/// The cluster and broker that a log directory belongs to. Written at the first start and kept.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Identity {
    /// The version of the data format.
    pub format: u32,
    /// The cluster id: 22 characters of base64, as in Kafka.
    pub cluster_id: String,
    /// `node.id`.
    pub node_id: i32,
    /// The id of this directory. A replaced or wiped disk has another id (KIP-858).
    pub directory_id: [u8; 16],
    /// For a further directory of a broker, the id that the one with the metadata had at the last
    /// start.
    pub metadata_directory_id: Option<[u8; 16]>,
}

/// The result of opening a log directory.
#[derive(Clone, Debug)]
pub struct Recovered {
    /// The cluster and broker that the directory belongs to.
    pub identity: Identity,
    /// The number of this run. It is durable and greater than the number of any earlier run in this
    /// directory.
    pub run: u32,
    /// Whether the last shutdown was orderly.
    pub clean: bool,
    /// Whether the logs may lack records that were acknowledged. This is so if a run without sync
    /// was killed, or if it is not known how the last run ended.
    pub lost_tail: bool,
    /// The crash before this run or an earlier one, until [`StoreOp::ForgetCrash`].
    pub crash: Option<Crash>,
    /// Whether a directory was copied or restored. That counts as a crash too, and lasts as long.
    pub is_copy: bool,
    /// When the last run wrote its last recovery point, by the wall clock of that time.
    pub checkpointed_at: Option<Timestamp>,
    /// The small files with state of the machine.
    pub state_files: BTreeMap<StateFile, Bytes>,
    /// The file that keeps the append journal, if this start has found it damaged.
    pub damaged_journal: Option<String>,
    /// The logs that have lost synced records in that crash, each with the end that it had. Some
    /// may have no files.
    pub lost_ends: BTreeMap<LogId, SyncedEnd>,
    /// The damage that reads of an earlier run have met, and that is still there.
    pub unreadable: BTreeMap<LogId, String>,
    /// The records that are set aside, in each directory.
    pub set_aside: BTreeMap<LogDirId, Vec<KeptRecords>>,
    /// The logs, by id.
    pub logs: Vec<RecoveredLog>,
    /// The election state of the metadata quorum that was written last, `None` if there is none, or
    /// the reason why it cannot be read.
    pub election: Result<Option<Bytes>, BothSlotsDamaged>,
    /// The high watermarks that were written last. They may be lower than the real ones, never
    /// higher.
    pub marks: BTreeMap<LogId, Offset>,
    /// Free and total bytes of the volume.
    pub space: (u64, u64),
    /// The directories of a broker that has several. The other fields then cover all of them, but
    /// for `identity`, `run`, `election` and `space`, which are those of the first.
    pub log_dirs: Option<FoundLogDirs>,
}

/// A crash after which logs may be shorter than they were.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Crash {
    /// The last epoch and the end offset of the metadata log in the last recovery point before the
    /// crash.
    pub checkpoint: Option<(LeaderEpoch, Offset)>,
    /// Whether the append journal was damaged, so that any log may lack records.
    pub is_journal_damaged: bool,
    /// Whether the metadata log was set aside, so that the new one may lack committed records.
    pub has_lost_metadata: bool,
}

/// The end of a log after a sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct SyncedEnd {
    /// The leader epoch of the last record.
    pub epoch: LeaderEpoch,
    /// The log end offset.
    pub end: Offset,
}

/// Bytes that recovery has truncated from the end of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TruncatedTail {
    /// The offset at which the log was truncated.
    pub from: Offset,
    /// The end offset of the last truncated batch whose header can be read, or `from`.
    pub to: Offset,
    /// What the bytes look like.
    pub kind: TailKind,
    /// The file that keeps the bytes, unless the disk was full.
    pub file: Option<String>,
}

/// What truncated bytes look like, from the least to the most suspicious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TailKind {
    /// One batch that was not written to its end, as a crash leaves it.
    Torn,
    /// Missing sectors before later batches. A power loss can leave that, but so can a disk that
    /// loses synced data.
    Holed,
    /// A batch that is wrong although none of its sectors is missing. No crash leaves that.
    Damaged,
    /// Valid batches that a leader did not have, see [`StoreOp::KeepTail`]. Recovery never reports
    /// these.
    Diverged,
}

/// One log, as recovered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveredLog {
    /// The log.
    pub log: LogId,
    /// The log start offset.
    pub start: Offset,
    /// The log end offset. Everything below it is on disk and synced: recovery syncs the records
    /// that it keeps.
    pub end: Offset,
    /// The segments in order. The last one is the active segment. Never empty.
    pub segments: Vec<SegmentSpan>,
    /// The time of the last write to each segment that has batches, by base offset.
    pub written: BTreeMap<Offset, Timestamp>,
    /// The start offset of each leader epoch, in order.
    pub epochs: Vec<EpochStart>,
    /// The producers as of `end`.
    pub producers: ProducerTable,
    /// The newest valid snapshot: the first offset that it does not contain, the epoch of its last
    /// record, and its contents.
    pub snapshot: Option<(Offset, LeaderEpoch, Bytes)>,
    /// The first offset that was not compacted yet; 0 if the log never was.
    pub compacted_to: Offset,
    /// A description of damage below the recovery point, with the file and the offset. The log is
    /// then offline.
    pub damage: Option<String>,
    /// A description of the first damaged batch that was left out of `producers`. The other records
    /// can be read.
    pub unreadable: Option<String>,
    /// The bytes that this start or an earlier one has truncated at `end`.
    pub truncated: Option<TruncatedTail>,
    /// Whether `--salvage` has truncated the log at `end`, in this start or an earlier one.
    pub is_salvaged: bool,
    /// Whether a start has found records without a sign that they were written here, and the log has
    /// not changed since. An operator may have put them back, so they may be the only copy.
    pub is_unrecorded: bool,
    /// The end of the metadata log when this log was created here. Unknown for logs created before
    /// feature level 2.
    pub known_at: Option<(Offset, LeaderEpoch)>,
}

/// One segment, with what rolling and retention need.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct SegmentSpan {
    /// The base offset, which names the segment's file.
    pub base: Offset,
    /// The size of the batches in bytes.
    pub bytes: u64,
    /// The largest timestamp of the first batch, -1 for an empty segment. Rolling by time counts
    /// from it, as in Kafka.
    pub first_timestamp: Timestamp,
    /// The largest timestamp in the segment, -1 if there is none.
    pub max_timestamp: Timestamp,
}

/// A segment that compaction has written, and that is not in its place yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CleanedSegment {
    /// The new segment. It has the base offset of the first old one.
    pub span: SegmentSpan,
    /// A number that no other file of a cleaned segment has, nor any state of a segment.
    pub generation: u64,
    /// The base offset and the generation of each segment that it replaces.
    pub replaces: Vec<(Offset, u64)>,
    /// Where the last of them ends.
    pub end: Offset,
    /// Whether it has the marker of an aborted transaction.
    pub has_aborted: bool,
}

/// The last segment of a log, directly after a truncation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TruncatedSegment {
    /// Its base offset.
    pub base: Offset,
    /// The offset at which the log was truncated.
    pub end: Offset,
    /// Its size.
    pub bytes: u64,
}

/// The start offset of a leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct EpochStart {
    /// The leader epoch.
    pub epoch: LeaderEpoch,
    /// The first offset of the epoch.
    pub start: Offset,
}

/// A search in a log by timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lookup {
    /// The first record whose timestamp is at or after this one (ListOffsets with a timestamp).
    AtOrAfter(Timestamp),
    /// The first of the records with the largest timestamp (ListOffsets with -3).
    MaxTimestamp,
}

/// The record that a lookup found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Found {
    /// The offset of the record.
    pub offset: Offset,
    /// The timestamp of the record.
    pub timestamp: Timestamp,
    /// The leader epoch of the record.
    pub epoch: LeaderEpoch,
}

/// The election state is lost.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("quorum-state is damaged in both of its places")]
pub struct BothSlotsDamaged;

/// A file or a directory with records that were set aside.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptRecords {
    /// Its path in the log directory.
    pub path: String,
    /// The log that the records were in. A journal has those of several.
    pub log: Option<LogId>,
    /// The size of its files with records.
    pub bytes: u64,
    /// Whether it is a directory that has the segments of its log.
    pub is_whole_log: bool,
    /// When it was written, if it is a tail that is only kept [for a while](Keep::ForAWhile).
    pub expiring_since: Option<Timestamp>,
}
