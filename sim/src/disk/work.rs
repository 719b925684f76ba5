//! The work that a disk has done, from which a plan with costs computes its time.

use super::SimDisk;

/// The bytes that a disk has written, and its syncs. Files that are synced together count once.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Work {
    pub(super) bytes: u64,
    pub(super) syncs: u64,
}

impl SimDisk {
    /// Returns the bytes written so far.
    pub fn written_bytes(&self) -> u64 {
        self.lock().work.bytes
    }

    /// Returns the syncs so far. Files that are synced together count once.
    pub fn syncs(&self) -> u64 {
        self.lock().work.syncs
    }
}
