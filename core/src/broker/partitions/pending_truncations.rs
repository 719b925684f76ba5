//! The truncations that have found the disk full, and when they are retried.

use std::collections::BTreeMap;

use crate::ids::LogId;
use crate::time::Instant;

/// The logs whose truncation is retried, and when.
#[derive(Debug, Default)]
pub(crate) struct TruncateRetries(pub(super) BTreeMap<LogId, Instant>);

impl TruncateRetries {
    /// Returns the time of the next retry.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.0.values().copied().min()
    }
}
