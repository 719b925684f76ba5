//! The file `last-crash`: what elections must know about a crash, kept until the broker's replicas
//! were compared with the others. Recovery replaces the recovery point, so a second crash or an
//! orderly stop would hide the first crash.

use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};

use crate::disk::{Disk, DiskResult};
use crate::files::recovery_point::{Ending, RecoveryPoint};
use crate::files::{checksummed_file, names};
use crate::ops::Crash;

/// The version of the file.
const VERSION: u32 = 1;

/// What must be assumed if the file is damaged.
const UNKNOWN: Crash =
    Crash { checkpoint: None, is_journal_damaged: true, has_lost_metadata: false };

/// Returns the crash that the logs have not been verified after, if there is one. Of several
/// crashes, the first recovery point counts.
pub(crate) fn find<D: Disk>(
    disk: &D,
    point: &RecoveryPoint,
    is_journal_damaged: bool,
) -> DiskResult<Option<Crash>> {
    let stored = load(disk)?;
    if point.ending == Ending::InOrder {
        return Ok(stored);
    }

    let mut crash = stored.unwrap_or(Crash { checkpoint: metadata_end(point), ..Crash::default() });
    crash.is_journal_damaged |= is_journal_damaged;

    Ok(Some(crash))
}

/// Stores a crash durably and takes it out of `unsaved`. On a full disk it stays there, to be
/// stored later: that must not keep a broker from starting.
pub(crate) fn keep<D: Disk>(disk: &D, unsaved: &mut Option<Crash>) -> DiskResult<()> {
    let Some(mut crash) = *unsaved else { return Ok(()) };

    let saved = load(disk).and_then(|stored| {
        crash.has_lost_metadata |= stored.is_some_and(|stored| stored.has_lost_metadata);
        if stored == Some(crash) { Ok(()) } else { save(disk, crash) }
    });

    match saved {
        Ok(()) => *unsaved = None,
        Err(error) if error.is_shortage() => {}
        Err(error) => return Err(error),
    }
    Ok(())
}

/// Stores durably that the metadata log is about to be set aside.
pub(crate) fn note_lost_metadata<D: Disk>(disk: &D) -> DiskResult<()> {
    save(disk, Crash { has_lost_metadata: true, ..load(disk)?.unwrap_or_default() })
}

fn save<D: Disk>(disk: &D, crash: Crash) -> DiskResult<()> {
    let contents = postcard::to_stdvec(&crash).expect("plain values always encode");
    let sealed = checksummed_file::seal(VERSION, &contents);

    checksummed_file::replace_durably(disk, names::CRASH, sealed)
}

/// Removes the file. If a power loss brings it back, elections are only more careful than needed.
pub(crate) fn forget<D: Disk>(disk: &D) -> DiskResult<()> {
    checksummed_file::remove_if_there(disk, names::CRASH)
}

fn load<D: Disk>(disk: &D) -> DiskResult<Option<Crash>> {
    let Some(file) = checksummed_file::read_whole(disk, names::CRASH)? else { return Ok(None) };
    let contents = checksummed_file::unseal(VERSION, &file).ok();

    Ok(Some(contents.and_then(|contents| postcard::from_bytes(&contents).ok()).unwrap_or(UNKNOWN)))
}

/// Returns the last epoch and the end offset of the metadata log in a recovery point.
fn metadata_end(point: &RecoveryPoint) -> Option<(LeaderEpoch, Offset)> {
    let metadata = point.logs.iter().find(|log| log.log == LogId::METADATA)?;

    // A log that restarts at a fetched snapshot enters the recovery point before the broker has
    // applied that snapshot, so its end says nothing about the records in other logs.
    if metadata.start == metadata.end {
        return None;
    }

    let of_records = metadata.epochs.last().map(|last| last.epoch);
    let of_snapshot = metadata.snapshot.map(|(_, epoch)| epoch);

    Some((of_records.max(of_snapshot)?, metadata.end))
}
