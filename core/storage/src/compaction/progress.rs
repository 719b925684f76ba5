//! A compaction as the machine orders it, and what the cleaner reports: plain values, no I/O.

use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::producer_state::ProducerTable;
use quipu_protocol::time::Timestamp;

use crate::ops::CleanedSegment;

/// The order to compact a log.
#[derive(Clone, Debug)]
pub struct Compaction {
    /// The log.
    pub log: LogId,
    /// The first offset that was not compacted yet.
    pub from: Offset,
    /// Where the compaction ends. A segment begins there, and everything below it is committed and
    /// belongs to no open transaction.
    pub below: Offset,
    /// The producers of the log. Their remembered batches stay, without records if need be.
    pub producers: ProducerTable,
    /// The current time.
    pub now: Timestamp,
    /// `delete.retention.ms`: how long tombstones and markers stay after the first compaction that
    /// finds nothing else left of their key or transaction.
    pub delete_retention_ms: i64,
    /// The compaction watermark: tombstones and markers from this offset on stay, however old they
    /// are.
    pub removable_below: Offset,
    /// The linked commit markers of transactions that were decided after this time stay, too. A restore
    /// needs them.
    pub links_kept_after: Timestamp,
    /// `segment.bytes`: small segments are merged up to this size.
    pub segment_bytes: u64,
    /// `log.cleaner.dedupe.buffer.size`: the memory for keys.
    pub keys_bytes: usize,
    /// `log.cleaner.io.buffer.size`: how much one step reads.
    pub step_bytes: usize,
    /// `quipu.disk.reserve.bytes`: the free space below which producers are refused.
    pub reserve_bytes: u64,
}

/// An order to the cleaner. Each one is answered before the next.
#[derive(Clone, Debug)]
pub enum CleanerOrder {
    /// Begin to compact a log.
    Begin(Box<Compaction>),
    /// Continue with the same log.
    Continue,
}

/// The result of one step of the cleaner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// There is more to do.
    More {
        /// The bytes that the step has read and written.
        bytes: usize,
    },
    /// A new segment is complete and durable. It must be put in its place before the next step. If
    /// it is discarded, the compaction must be given up.
    Cleaned {
        /// The bytes that the step has read and written.
        bytes: usize,
        /// The segment.
        segment: CleanedSegment,
    },
    /// The log is compacted.
    Done(Summary),
}

/// The result of a compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The log is compacted up to this offset. It is lower than was ordered if there were too many
    /// keys for the memory.
    pub to: Offset,
    /// The size of the segments before.
    pub bytes_before: u64,
    /// The size of the segments after.
    pub bytes_after: u64,
    /// The number of records without a key that were removed. Such records are older than
    /// `cleanup.policy=compact`.
    pub keyless: u64,
}

/// Why the cleaner has given up a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CleanerError {
    /// The log has changed meanwhile, or was removed. Nothing is wrong.
    Changed,
    /// A segment cannot be read, or there is no room for the new one. The message names the file.
    /// The log is as it was, and another attempt may succeed.
    Failed(String),
    /// A segment is damaged or missing. The message names the file. The log is as it was.
    Damaged(String),
    /// The disk has failed in a write or a sync. The log directory must not be used any more.
    Dead(String),
}
