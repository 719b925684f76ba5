//! Whether the disk is stalled, and how slow it has recently been.

use std::time::Duration;

use quipu_protocol::time::Instant;

/// How slow the disk is, or has recently been.
#[derive(Debug, Default)]
pub struct DiskStall {
    /// Set while the disk is stalled: when the operation began that it did not complete in time.
    pub since: Option<Instant>,
    /// When the checkpoint was sent that tests a stalled disk.
    pub test: Option<Instant>,
    /// The duration of the slowest recent operation.
    pub slowest: Duration,
    /// Until when that operation counts as recent.
    pub slowest_until: Instant,
}

impl DiskStall {
    /// Returns whether the disk is stalled.
    pub fn is_stalled(&self) -> bool {
        self.since.is_some()
    }

    /// Returns the duration of the slowest recent operation.
    pub fn slowest(&self, now: Instant) -> Duration {
        if now <= self.slowest_until { self.slowest } else { Duration::ZERO }
    }
}
