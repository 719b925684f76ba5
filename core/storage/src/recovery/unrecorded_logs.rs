//! Logs with records that the broker has no record of having written. An operator may have put them
//! into the directory, so what proves that other brokers have the broker's records does not cover
//! them.

use std::collections::BTreeSet;

use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::time::Timestamp;

use crate::disk::{Disk, DiskResult};
use crate::files::moved::was_moved;
use crate::files::names::{self, FileKind};
use crate::files::recovery_point::LogPoint;
use crate::files::synced_ends;
use crate::recovery::log_files::{FoundLog, LogFiles};
use crate::writer::store::Store;

/// What shows that the last run has written records which its recovery point lacks.
pub(crate) struct LastRun {
    /// The logs that have an entry in `synced-ends`.
    written: BTreeSet<LogId>,
    /// A time before all writes above the recovery point.
    pub(crate) began: Option<Timestamp>,
    /// When the recovery point was written.
    pub(crate) checkpointed_at: Option<Timestamp>,
}

impl LastRun {
    /// Reads that, before a start has changed any file.
    pub(crate) fn read<D: Disk>(disk: &D, has_stopped_in_order: bool) -> DiskResult<LastRun> {
        let entries = match has_stopped_in_order {
            true => Vec::new(),
            false => synced_ends::stored_entries(disk)?,
        };

        // An interrupted start has replaced only the first file, and a checkpoint only the second.
        let [origin, point] =
            [names::ORIGIN, names::RECOVERY_POINT].map(|name| disk.written_at(name).ok());

        Ok(LastRun {
            written: entries.into_iter().map(|(log, _)| log).collect(),
            began: origin.min(point),
            checkpointed_at: point,
        })
    }

    /// Returns whether the directory has had a log.
    pub(crate) fn has_had(&self, log: LogId, point: Option<&LogPoint>) -> bool {
        point.is_some() || self.written.contains(&log)
    }
}

/// Returns whether a log has grown since its recovery point by a file that was moved here, or is
/// older than the last run. The recovery of the log changes those times.
pub(crate) fn has_foreign_tail<D: Disk>(
    disk: &D,
    found: &FoundLog,
    dir: &str,
    files: &LogFiles,
) -> bool {
    let active = found.point.as_ref().and_then(|point| point.segments.last());
    let recorded = active.map(|segment| (segment.span.base, segment.span.bytes));
    let last = files.segments.iter().rfind(|(_, bytes)| **bytes > 0);
    let Some((&base, &bytes)) = last else { return false };

    if Some((base, bytes)) <= recorded {
        return false;
    }

    let path = |base: Offset| names::file(dir, base, FileKind::Log);
    let is_older = |written| Some(written) < found.last_run_began;
    let mut grown = files.segments.range(active.map(|it| it.span.base).unwrap_or_default()..);

    disk.written_at(&path(base)).is_ok_and(is_older)
        || was_moved(disk, dir)
        || grown.any(|(base, _)| was_moved(disk, &path(*base)))
}

/// Returns whether a log that ends at `end` is unrecorded: this start has found that, or an earlier
/// one. The next recovery point has its records, so a file says so until the end changes.
pub(crate) fn mark<D: Disk>(
    store: &mut Store<D>,
    dir: &str,
    files: &LogFiles,
    end: Offset,
    is_new: bool,
    leftovers: &mut Vec<String>,
) -> DiskResult<bool> {
    let path = |at: &Offset| names::file(dir, *at, FileKind::Unrecorded);
    leftovers.extend(files.unrecorded.iter().filter(|at| **at != end).map(path));

    if is_new {
        match store.shared.disk.create(&path(&end)) {
            // There is no room for a recovery point either.
            Err(error) if error.is_shortage() => {}
            created => drop(created?),
        }
        store.round.dirs.insert(dir.to_owned());
    }
    Ok(is_new || files.unrecorded.contains(&end))
}
