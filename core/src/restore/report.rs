//! What a restore has brought back, and what it could not.

use std::ops::Range;

use crate::ids::Offset;
use crate::storage::remote::store::RemoteError;
use crate::time::Timestamp;

/// The result of a restore.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestoreReport {
    /// The id of the old cluster. A single broker has stored none.
    pub cluster_id: Option<String>,
    /// When the manifest was written.
    pub written_at: Timestamp,
    /// The old cluster's `quipu.remote.upload.interval.ms`.
    pub interval_ms: i64,
    /// Why newer manifests could not be used.
    pub damaged_manifests: Vec<RemoteError>,
    /// All partitions, by topic name and index.
    pub partitions: Vec<RestoredPartition>,
    /// The committed transactions that were left out, because a partition lacks them or an earlier
    /// one.
    pub partial_transactions: usize,
    /// The transactions that were open at the end of a log, counted in each of their partitions.
    pub aborted_transactions: usize,
    /// The committed offsets that were beyond the end of their partition.
    pub lowered_offsets: usize,
}

/// The result for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredPartition {
    /// Its topic.
    pub topic: String,
    /// Its index.
    pub partition: i32,
    /// Its offsets, without the markers that the restore has added. `None` if it was not copied.
    pub offsets: Option<Range<Offset>>,
    /// The offsets after those that the objects have, too.
    pub left_out: u64,
    /// Whether it was compacted after the chosen time, so that keys of that time may be missing.
    pub is_compacted_later: bool,
    /// The offsets whose objects are missing or damaged.
    pub lost: Vec<LostRange>,
}

/// Offsets without records in the restored log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostRange {
    /// The offsets.
    pub offsets: Range<Offset>,
    /// What is wrong with their object.
    pub why: RemoteError,
}

impl RestoreReport {
    /// Returns whether every object that was needed could be read.
    pub fn is_intact(&self) -> bool {
        self.damaged_manifests.is_empty() && self.partitions.iter().all(|it| it.lost.is_empty())
    }
}

impl RestoredPartition {
    pub(super) fn empty(topic: &str, partition: i32) -> RestoredPartition {
        let topic = topic.to_owned();
        RestoredPartition {
            topic,
            partition,
            offsets: None,
            left_out: 0,
            is_compacted_later: false,
            lost: Vec::new(),
        }
    }
}
