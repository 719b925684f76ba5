//! The compacted segments that are in use, but whose files do not have their final names yet (see
//! `compaction/replace.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quipu_protocol::ids::{LogId, Offset};

use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::files::checksummed_file::remove_if_there;
use crate::files::names::{self, DELETED, FileKind};
use crate::locks::{read, write};
use crate::segment::log_state::SegmentView;
use crate::writer::append_journal::AppendJournal;
use crate::writer::log_writer::LogWriter;
use crate::writer::pending_deletions::{Deleted, PendingDeletions};

/// The segments that compaction has replaced since the last recovery point.
#[derive(Default)]
pub(crate) struct Replacements {
    replaced: Vec<Replaced>,
}

/// A segment that compaction has written and that is in use. Its file gets its final name after the
/// next recovery point.
pub(crate) struct Replaced {
    pub(crate) log: LogId,
    pub(crate) base: Offset,
    /// The number of the file.
    pub(crate) n: u64,
    /// The other segments that it has replaced, whose files are then removed.
    pub(crate) merged: Vec<Offset>,
}

impl Replacements {
    pub(crate) fn push(&mut self, replaced: Replaced) {
        self.replaced.push(replaced);
    }

    /// Takes out the segments of one log.
    pub(crate) fn take_of_log(&mut self, log: LogId) -> Vec<Replaced> {
        self.replaced.extract_if(.., |replaced| replaced.log == log).collect()
    }

    /// Returns the segments of a log that were merged into others, and still have their files.
    pub(crate) fn merged_in(&self, log: LogId) -> impl Iterator<Item = Offset> + '_ {
        let of_log = self.replaced.iter().filter(move |replaced| replaced.log == log);

        of_log.flat_map(|replaced| replaced.merged.iter().copied())
    }

    /// Returns whether a compacted segment is to take the place of one with appends in the journal.
    pub(crate) fn replace_any_in<F: Clone>(&self, journal: &AppendJournal<F>) -> bool {
        self.replaced.iter().any(|new| {
            let mut old = std::iter::once(&new.base).chain(&new.merged);
            old.any(|base| journal.has(new.log, *base))
        })
    }

    /// Gives compacted segments their final names, and removes the files that they replace. The
    /// recovery point on disk names the new segments already.
    pub(crate) fn finish<D: Disk>(
        &mut self,
        disk: &D,
        logs: &BTreeMap<LogId, LogWriter>,
    ) -> DiskResult<()> {
        let replaced = std::mem::take(&mut self.replaced);
        let mut dirs = BTreeSet::new();

        for Replaced { log, base, n, merged } in &replaced {
            let dir = Arc::clone(&read(&logs[log].state).dir);
            let cleaned = names::cleaned(&dir, *base, *n);
            match disk.rename(&cleaned, &names::file(&dir, *base, FileKind::Log)) {
                // Its readers find out, as with any other missing file.
                Err(e) if e.kind == DiskErrorKind::NotFound => {}
                renamed => renamed?,
            }

            for base in merged {
                remove_if_there(disk, &names::file(&dir, *base, FileKind::Log))?;
            }
            dirs.insert(dir);
        }

        if !dirs.is_empty() {
            disk.sync(&[], &dirs.iter().map(|dir| &**dir).collect::<Vec<_>>())?;
        }

        for Replaced { log, base, .. } in replaced {
            write(&logs[&log].state).moving.remove(&base);
        }
        Ok(())
    }

    /// Removes the file of a compacted segment that is trimmed before it was in its place. The
    /// files that it has replaced are deleted like trimmed segments, because the recovery point
    /// still names them.
    pub(crate) fn drop_trimmed<D: Disk>(
        &mut self,
        disk: &D,
        view: &SegmentView,
        deletions: &mut PendingDeletions,
    ) -> DiskResult<()> {
        let Some(n) = view.moving else { return Ok(()) };

        remove_if_there(disk, &names::cleaned(&view.dir, view.key.base, n))?;
        let is_it = |replaced: &mut Replaced| (replaced.log, replaced.n) == (view.key.log, n);
        for base in self.replaced.extract_if(.., is_it).flat_map(|replaced| replaced.merged) {
            let path = names::file(&view.dir, base, FileKind::Log);
            let gone = format!("{path}{DELETED}");
            disk.rename(&path, &gone)?;
            deletions.push(Deleted::Segment { path: gone, dir: view.dir.to_string() });
        }
        Ok(())
    }
}
