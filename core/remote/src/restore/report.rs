//! What a restore has brought back, and what it could not.

use std::collections::BTreeMap;
use std::ops::Range;

use quipu_base::config::remote::late_after_ms;
use quipu_protocol::ids::Offset;
use quipu_protocol::time::Timestamp;
use quipu_storage::remote::store::RemoteError;
use serde::{Deserialize, Serialize};

/// The result of a restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreReport {
    /// The id of the old cluster. A single broker has stored none.
    pub cluster_id: Option<String>,
    /// When the manifest was written.
    pub written_at: Timestamp,
    /// The old cluster's `quipu.remote.upload.interval.ms`, or 0.
    pub interval_ms: i64,
    /// The restore point: the time until which all records were copied, if the cluster made copies.
    pub restore_point: Option<Timestamp>,
    /// Whether retention and compaction are paused, since they might delete what was asked for.
    pub pauses_cleanup: bool,
    /// The old brokers' authorizer and listeners, if they have protected anything. They are not restored.
    pub protections: Vec<String>,
    /// For a restore until a time: that of the next manifest, if it has other configs, users or ACLs.
    pub changed_until: Option<Timestamp>,
    /// Whether the copies were late then.
    pub is_late: bool,
    /// The names that were made up for topics which no manifest knows.
    pub unnamed_topics: Vec<String>,
    /// The old brokers' defaults for topics, which the new ones inherit. `None` if the manifest does not
    /// have them, so that cleanup is paused.
    pub defaults: Option<BTreeMap<String, String>>,
    /// The number of brokers that the old cluster's replicas and voters need.
    pub brokers: usize,
    /// Why newer manifests could not be used.
    pub damaged_manifests: Vec<RemoteError>,
    /// Why objects from after the manifest could not be used, although no other one has their records.
    pub unreadable_later: Vec<RemoteError>,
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
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoredPartition {
    /// Its topic.
    pub topic: String,
    /// Its index.
    pub partition: i32,
    /// Its offsets, without the markers that the restore has added. `None` if it was not copied.
    pub offsets: Option<Range<Offset>>,
    /// The offsets after those that the objects have, too.
    pub left_out: u64,
    /// The committed transactions from before the restore point that it lacks, and other partitions have.
    pub lacked_transactions: usize,
    /// Whether it was compacted after the chosen time, so that keys of that time may be missing.
    pub is_compacted_later: bool,
    /// The offsets whose objects are missing or damaged.
    pub lost: Vec<LostRange>,
    /// Whether the configs had the cluster copy none of its records, or only the older ones.
    pub is_uncopied: bool,
    /// If its topic was deleted: whether it has all records up to the deletion.
    pub reaches_deletion: Option<bool>,
    /// Whether its retention is over for restored records: for all of them, or after going back, for any.
    pub is_expired: bool,
}

/// Offsets without records in the restored log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostRange {
    /// The offsets.
    pub offsets: Range<Offset>,
    /// What is wrong with their object.
    pub why: RemoteError,
}

impl RestoreReport {
    /// Lowers the restore point to a time. `wanted` is the time for which the restore was asked.
    pub(super) fn lower_restore_point(&mut self, to: Timestamp, wanted: Timestamp) {
        let late_ms = late_after_ms(self.interval_ms);

        self.restore_point = self.restore_point.map(|point| point.min(to));
        self.is_late = self.restore_point.is_some_and(|it| wanted.0.saturating_sub(it.0) > late_ms);
    }

    /// Returns whether every object that was needed could be read.
    pub fn is_intact(&self) -> bool {
        self.damaged_manifests.is_empty() && self.partitions.iter().all(|it| it.lost.is_empty())
    }

    /// Returns whether the restore has all that was asked for, but for the last upload interval.
    pub fn is_complete(&self) -> bool {
        self.is_intact()
            && !self.is_late
            && self.unnamed_topics.is_empty()
            && self.unreadable_later.is_empty()
            && self.partitions.iter().all(|it| !it.is_uncopied && it.lacked_transactions == 0)
            && self.partitions.iter().all(|it| it.reaches_deletion != Some(false))
    }
}
