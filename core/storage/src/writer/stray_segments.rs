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

    /// Sets aside the segments in a log's directory that are not its own. Returns false if one may
    /// be left. The log must then be set aside as a whole instead of being removed, which needs no
    /// room.
    pub(crate) fn set_strays_aside(&mut self, log: LogId) -> DiskResult<bool> {
        match self.rename_strays(log) {
            Err(error) if error.kind == DiskErrorKind::NotFound => Ok(true),
            Err(error) if error.is_shortage() => Ok(false),
            renamed => renamed,
        }
    }

    fn rename_strays(&mut self, log: LogId) -> DiskResult<bool> {
        let disk = self.shared.disk.clone();
        let mut own: BTreeSet<Offset> = self.replacements.merged_in(log).collect();
        let writer = self.writer(log);
        let state = read(&writer.state);

        if !writer.has_no_files {
            own.extend(state.segments.iter().map(|segment| segment.span.base));
        }
        let may_have_more = state.offline.is_some() || writer.pending_reset.is_some();
        let dir = Arc::clone(&state.dir);
        drop(state);

        let mut others = other_segments(&disk, &dir, &own)?.into_iter();
        if may_have_more {
            let was_moved = |base| disk.moved_at(&names::file(&dir, base, FileKind::Log)).is_some();
            return Ok(!others.any(was_moved));
        }

        for base in others {
            kept::rename_stray(&disk, &dir, base)?;
            self.note_kept(&dir);
        }
        Ok(true)
    }
}

/// Returns the segments in a directory that are neither empty nor among `own`.
fn other_segments<D: Disk>(disk: &D, dir: &str, own: &BTreeSet<Offset>) -> DiskResult<Vec<Offset>> {
    let filled = disk.list(dir)?.into_iter().filter(|(_, bytes)| *bytes > Some(0));
    let others = filled.filter_map(|(name, _)| match names::parse(&name) {
        Some(Named::File(base, FileKind::Log)) if !own.contains(&base) => Some(base),
        _ => None,
    });

    Ok(others.collect())
}
