//! How long the disk has taken for its operations, and whether it counts as stalled.

use std::time::Duration;

use crate::time::Instant;

/// How slow the disk is, or has recently been.
#[derive(Debug, Default)]
pub(crate) struct DiskStall {
    /// Set while the disk is stalled: when the operation began that it did not complete in time.
    pub(super) since: Option<Instant>,
    /// When the checkpoint was sent that tests a stalled disk.
    pub(super) test: Option<Instant>,
    /// The duration of the slowest recent operation.
    pub(super) slowest: Duration,
    /// Until when that operation counts as recent.
    pub(super) slowest_until: Instant,
}

impl DiskStall {
    /// Returns whether the disk is stalled.
    pub(crate) fn is_stalled(&self) -> bool {
        self.since.is_some()
    }

    /// Returns the duration of the slowest recent operation.
    pub(super) fn slowest(&self, now: Instant) -> Duration {
        if now <= self.slowest_until { self.slowest } else { Duration::ZERO }
    }
}
