//! Files of an append journal that was not written for the logs as they are. A start sets them aside.

use std::collections::BTreeSet;

use crate::disk::{Disk, DiskResult};
use crate::files::journal_run::JournalRun;
use crate::files::recovery_point::Ending;
use crate::files::{checksummed_file, journal_frames, kept, names};
use crate::recovery::journal_reader;

/// The bytes that are read to find the first frame of a file, which has no appends.
const FIRST_FRAME_BYTES: usize = 512;

/// Takes these files out of `journals` and out of use, durably, and returns the names of those that
/// are kept. After an orderly shutdown, no journal belongs to the logs.
pub(crate) fn set_aside<D: Disk>(
    disk: &D,
    journals: &mut BTreeSet<u64>,
    last_run: JournalRun,
    ending: Ending,
) -> DiskResult<Vec<String>> {
    let mut kept = Vec::new();

    for number in journals.clone() {
        let name = names::journal_file(number);
        let first =
            journal_frames::decode(&disk.read_at(&disk.open(&name)?, 0, FIRST_FRAME_BYTES)?);
        let is_earlier = first.is_some_and(|(head, ..)| last_run.is_later_than(head.generation));
        if !is_earlier && ending != Ending::InOrder {
            continue;
        }

        // If a backup was copied over a later state, the file has the only copy of its appends.
        let file = checksummed_file::read_whole(disk, &name)?.unwrap_or_default();
        if journal_reader::read(&file).0.is_empty() {
            disk.remove(&name)?;
        } else {
            kept::rename(disk, &name, &names::stray_journal(number))?;
            kept.push(names::stray_journal(number));
        }

        disk.sync(&[], &[""])?;
        journals.remove(&number);
    }
    Ok(kept)
}
