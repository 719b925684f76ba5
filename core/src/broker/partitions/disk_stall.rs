//! How long the disk has taken for its operations, and whether it counts as stalled.

use std::time::Duration;

use crate::ids::WriteSequence;
use crate::time::Instant;

/// How slow the disk is, or has recently been.
#[derive(Debug, Default)]
pub(crate) struct DiskStall {
    /// Set while the disk is stalled: when the operation began that it did not complete in time.
    pub(super) since: Option<Instant>,
    /// The checkpoint that tests a stalled disk, and when it was sent.
    pub(super) test: Option<(WriteSequence, Instant)>,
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
