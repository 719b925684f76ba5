//! The brokers' requests to be fenced that are not granted yet.

use std::collections::{BTreeMap, BTreeSet};

use crate::ids::{BrokerId, Offset};
use crate::time::Instant;

/// The requests to be fenced that are not granted yet.
#[derive(Debug, Default)]
pub(crate) struct FenceRequests {
    /// The brokers that ask, each with its run.
    pub(super) asking: BTreeMap<BrokerId, u64>,
    /// The brokers that have applied the metadata up to `proof`, and do not ask.
    pub(super) working: BTreeSet<BrokerId>,
    /// The end of the record that was appended after the latest request.
    pub(super) proof: Offset,
    pub(super) next_look: Instant,
    /// True if the last look has found that other brokers can take over.
    pub(super) was_possible: bool,
}

impl FenceRequests {
    /// Returns whether a broker asks to be fenced.
    pub(crate) fn asks(&self, broker: BrokerId) -> bool {
        self.asking.contains_key(&broker)
    }
}
