//! The cleaner of a log directory, which compacts logs for the machine, without its type of disk.

use quipu_core::disk::Disk;
use quipu_core::storage::compaction::cleaner::Cleaner;
use quipu_core::storage::compaction::progress::{CleanerError, CleanerOrder, Progress};

/// A [`Cleaner`] of a log directory, without its type of disk.
pub(crate) trait AnyCleaner: Send + 'static {
    /// Carries out an order: one step of a compaction. It may block on the disk.
    fn run(&mut self, order: CleanerOrder) -> Result<Progress, CleanerError>;
}

impl<D: Disk> AnyCleaner for Cleaner<D> {
    fn run(&mut self, order: CleanerOrder) -> Result<Progress, CleanerError> {
        Cleaner::run(self, order)
    }
}
