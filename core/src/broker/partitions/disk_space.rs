//! The free space on the disk, as last measured.

use crate::time::Instant;

/// The space on the volume of the logs, as last reported.
#[derive(Debug)]
pub(crate) struct DiskSpace {
    pub(crate) free: u64,
    pub(crate) total: u64,
    pub(super) was_low: bool,
    /// When to measure again. `None` while there is enough space, or while the timer's round is
    /// under way.
    pub(super) measure_at: Option<Instant>,
}

impl DiskSpace {
    /// Returns the space that a start has found.
    pub(crate) fn new(space: (u64, u64)) -> DiskSpace {
        let (free, total) = space;
        DiskSpace { free, total, was_low: false, measure_at: None }
    }

    /// Returns when the space is measured next.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.measure_at
    }
}
