//! What a take-over leaves out.
//!
//! A restored or copied cluster has an older history than the store. The objects and manifests that
//! came after it may be the only copy of their records, so they stay until an operator gives them up.

use std::collections::BTreeMap;

use quipu_protocol::ids::{LogId, Offset};
use quipu_storage::remote::keys::ManifestId;
use quipu_storage::remote::segment::SegmentName;
use serde::{Deserialize, Serialize};

/// The place at which this cluster's history parts from another one in the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fork {
    /// The last manifest that both have.
    pub manifest: ManifestId,
    /// The generation in which this cluster goes on, once it has taken the store over.
    pub next_generation: Option<u32>,
    /// How often objects of a topic had been given up until then.
    pub deletions: u64,
    /// The offset below which both have the same records, for each remote log.
    pub common: BTreeMap<LogId, Offset>,
}

impl Fork {
    /// Returns whether a manifest is of the other history.
    pub fn leaves_out_manifest(&self, id: ManifestId) -> bool {
        (id.generation, id.number) > (self.manifest.generation, self.manifest.number)
            && self.precedes_take_over(id.generation)
    }

    /// Returns whether a segment may have records of the other history. `deletion` is the number of its
    /// topic's deletion.
    pub fn leaves_out(&self, log: LogId, name: SegmentName, deletion: Option<u64>) -> bool {
        if name.id.generation > self.manifest.generation {
            return self.precedes_take_over(name.id.generation);
        }

        deletion.is_none_or(|turn| turn > self.deletions)
            && self.common.get(&log).is_none_or(|common| name.end > *common)
    }

    /// Returns the offset below which the segments of a generation have this cluster's records, as far
    /// as this fork is concerned.
    pub fn shared_below(&self, log: LogId, generation: u32) -> Offset {
        if !self.precedes_take_over(generation) {
            return Offset(i64::MAX);
        }

        let common = self.common.get(&log).filter(|_| generation <= self.manifest.generation);
        common.copied().unwrap_or_default()
    }

    fn precedes_take_over(&self, generation: u32) -> bool {
        self.next_generation.is_none_or(|next| generation < next)
    }
}
