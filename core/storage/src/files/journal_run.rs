//! The file `journal-run`: the number of the run whose append journal belongs to the logs.
//!
//! A copy over an earlier copy, as by `rsync` without `--delete`, leaves files of a journal that a later
//! run has removed. Their appends would overwrite what was truncated or compacted since. So the
//! generations of a journal begin with the number of its run.

use crate::disk::{Disk, DiskError, DiskResult};
use crate::files::checksummed_file::{self, Durability};
use crate::files::names;

/// The version of the file's contents.
const VERSION: u32 = 1;

/// The number of a run in a directory. Releases that did not count them have the number 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct JournalRun(u32);

impl JournalRun {
    /// Reads the last run. A file that is missing or damaged rules out no journal.
    pub(crate) fn load<D: Disk>(disk: &D) -> DiskResult<JournalRun> {
        let contents = checksummed_file::read_sealed(disk, names::JOURNAL_RUN, VERSION)?;
        let number = contents.and_then(|bytes| bytes.first_chunk().copied());

        Ok(JournalRun(number.map_or(0, u32::from_be_bytes)))
    }

    /// Begins the next run, once the removal of this one's journal is durable. A full disk keeps the
    /// former file: a number that is too low only rules out less.
    pub(crate) fn begin_next<D: Disk>(self, disk: &D) -> DiskResult<JournalRun> {
        let next = self.0.saturating_add(1);
        let file = checksummed_file::seal(VERSION, &next.to_be_bytes());

        let saved = checksummed_file::replace(disk, names::JOURNAL_RUN, file, Durability::Synced);
        if !saved.as_ref().is_err_and(DiskError::is_shortage) {
            saved?;
        }
        Ok(JournalRun(next))
    }

    /// Returns the generation with which the files of its journal begin.
    pub(crate) fn first_generation(self) -> u64 {
        u64::from(self.0) << 32 | 1
    }

    /// Returns whether a frame of this generation is from an earlier run.
    pub(crate) fn is_later_than(self, generation: u64) -> bool {
        (1..u64::from(self.0)).contains(&(generation >> 32))
    }
}
