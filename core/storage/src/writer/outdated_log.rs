//! A log that is out of use while it is copied anew, and the changes to its directory (see
//! `copy_logs.rs`).

use quipu_protocol::ids::LogId;

use std::sync::Arc;

use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::files::checksummed_file::{remove_dir_if_there, remove_if_there};
use crate::files::kept;
use crate::files::moved::looks_moved;
use crate::files::recovery_point::LogPoint;
use crate::locks::read;
use crate::writer::log_writer::LogWriter;
use crate::writer::pending_deletions::Deleted;
use crate::writer::replacements::Replaced;

/// The suffix of the directory of an outdated log.
pub(crate) const OUTDATED: &str = ".outdated";

/// A log that is out of use while it is copied anew.
pub(crate) struct OutdatedLog {
    /// The log as it was. Its state has the name that the directory gets back.
    pub(crate) writer: LogWriter,
    /// The number in the name of its directory.
    pub(crate) number: u64,
    /// Its compacted segments that are not in their places yet.
    pub(crate) replaced: Vec<Replaced>,
    /// Its trimmed segments that are not removed yet.
    pub(crate) trimmed: Vec<Deleted>,
    /// Whether its directory may have segments that are not its own.
    pub(crate) may_have_strays: bool,
    /// True once the copy is complete: the next recovery point describes the copy.
    pub(crate) is_superseded: bool,
}

impl OutdatedLog {
    /// Returns the name that the directory gets back.
    pub(crate) fn own_dir(&self) -> Arc<str> {
        Arc::clone(&read(&self.writer.state).dir)
    }

    /// Returns the recovery point's entry for the log, until its copy is complete.
    pub(crate) fn log_point(&self, log: LogId) -> Option<LogPoint> {
        Some(LogPoint { dir: self.outdated_dir(), ..self.writer.log_point(log)? })
    }

    /// Returns the current name of the directory.
    pub(crate) fn outdated_dir(&self) -> String {
        format!("{}.{}{OUTDATED}", self.own_dir(), self.number)
    }
}

/// Sets the directory of a replaced log aside if it has truncated tails that only people may
/// remove, and removes its other files. Returns whether it did.
pub(crate) fn keep_tails_aside<D: Disk>(disk: &D, dir: &str, aside: &str) -> DiskResult<bool> {
    let Some(others) = files_beside_tails(disk, dir)? else { return Ok(false) };

    disk.rename(dir, aside)?;
    remove_renamed(disk, aside, &others)?;
    Ok(true)
}

/// Returns the other files of a directory if it has truncated tails that are worth keeping.
pub(crate) fn files_beside_tails<D: Disk>(disk: &D, dir: &str) -> DiskResult<Option<Vec<String>>> {
    let entries = match disk.list(dir) {
        Ok(entries) if entries.iter().any(|(name, _)| kept::is_lasting_tail(name)) => entries,
        Ok(_) => return Ok(None),
        // Nothing is removed unseen.
        Err(error) if error.is_shortage() => Vec::new(),
        Err(error) => return Err(error),
    };

    let others =
        entries.into_iter().filter(|(name, bytes)| bytes.is_some() && !kept::is_lasting_tail(name));
    Ok(Some(others.map(|(name, _)| name).collect()))
}

/// Removes files from a directory, once its new name is durable.
pub(crate) fn remove_renamed<D: Disk>(disk: &D, dir: &str, files: &[String]) -> DiskResult<()> {
    disk.sync(&[], &[""])?;
    files.iter().try_for_each(|name| remove_if_there(disk, &format!("{dir}/{name}")))
}

/// Removes the copy in `dir`, and gives that name to the outdated directory. If an operator has moved
/// segments there, the copy is set aside instead, and its new name is returned.
pub(crate) fn put_back<D: Disk>(
    disk: &D,
    outdated_dir: &str,
    dir: &str,
) -> DiskResult<Option<String>> {
    let aside = has_moved_segments(disk, dir)?.then(|| kept::rename_dir(disk, dir)).transpose()?;

    remove_dir_if_there(disk, dir)?;
    disk.sync(&[], &[""])?;
    disk.rename(outdated_dir, dir)?;
    disk.sync(&[], &[""])?;
    Ok(aside)
}

fn has_moved_segments<D: Disk>(disk: &D, dir: &str) -> DiskResult<bool> {
    let entries = match disk.list(dir) {
        Err(error) if error.kind == DiskErrorKind::NotFound => return Ok(false),
        listed => listed?,
    };

    let mut segments = entries.iter().filter(|(name, _)| kept::is_segment(name));
    Ok(looks_moved(disk, dir)
        || segments.any(|(name, _)| looks_moved(disk, &format!("{dir}/{name}"))))
}
