//! Segment files that an operator has put into a log's directory while the broker runs. They are set
//! aside before the log's own files take their names, or are removed.

use std::collections::BTreeSet;
use std::sync::Arc;

use quipu_protocol::ids::{LogId, Offset};

use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::files::kept;
use crate::files::names::{self, FileKind, Named};
use crate::locks::read;
use crate::writer::store::Store;

impl<D: Disk> Store<D> {
    /// Creates the file of a new segment.
    pub(crate) fn create_segment(&mut self, dir: &str, base: Offset) -> DiskResult<D::File> {
        let disk = self.shared.disk.clone();
        let path = names::file(dir, base, FileKind::Log);

        if disk.written_at(&path).is_ok() && disk.len(&disk.open(&path)?)? > 0 {
            kept::rename_stray(&disk, dir, base)?;
            self.note_kept(dir);
        }
        disk.create(&path)
    }

    /// Sets aside the segments in a log's directory that are not its own. A full disk must not keep
    /// a log from being removed, so they may stay then.
    pub(crate) fn set_strays_aside(&mut self, log: LogId) -> DiskResult<()> {
        let Some((dir, own)) = self.own_segments(log) else { return Ok(()) };

        match self.rename_all_but(&dir, &own) {
            Err(error) if error.is_shortage() || error.kind == DiskErrorKind::NotFound => Ok(()),
            renamed => renamed,
        }
    }

    /// Returns the directory of a log and the segments that it has there, if those are known.
    fn own_segments(&mut self, log: LogId) -> Option<(Arc<str>, BTreeSet<Offset>)> {
        let mut own: BTreeSet<Offset> = self.replacements.merged_in(log).collect();
        let writer = self.writer(log);
        let state = read(&writer.state);

        if !writer.has_no_files {
            own.extend(state.segments.iter().map(|segment| segment.span.base));
        }

        let are_known = state.offline.is_none() && writer.pending_reset.is_none();
        are_known.then(|| (Arc::clone(&state.dir), own))
    }

    fn rename_all_but(&mut self, dir: &str, own: &BTreeSet<Offset>) -> DiskResult<()> {
        for (name, bytes) in self.shared.disk.list(dir)? {
            let Some(Named::File(base, FileKind::Log)) = names::parse(&name) else { continue };

            if bytes > Some(0) && !own.contains(&base) {
                kept::rename_stray(&self.shared.disk, dir, base)?;
                self.note_kept(dir);
            }
        }
        Ok(())
    }
}
