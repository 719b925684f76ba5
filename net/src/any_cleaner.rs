//! The cleaner, which compacts logs for the machine, without its type of disk.

use quipu_storage::compaction::progress::{CleanerError, CleanerOrder, Progress};
use quipu_storage::disk::Disk;
use quipu_storage::log_dirs::Cleaners;

/// The [`Cleaners`] of the log directories, without their type of disk.
pub(crate) trait AnyCleaner: Send + 'static {
    /// Carries out an order: one step of a compaction. It may block on the disk.
    fn run(&mut self, order: CleanerOrder) -> Result<Progress, CleanerError>;
}

impl<D: Disk> AnyCleaner for Cleaners<D> {
    fn run(&mut self, order: CleanerOrder) -> Result<Progress, CleanerError> {
        Cleaners::run(self, order)
    }
}
