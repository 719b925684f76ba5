//! Segment files that an operator has put into a log's directory while the broker runs. They are set
//! aside before the log's own files take their names, or are removed.

use std::collections::BTreeSet;
use std::sync::Arc;

use quipu_protocol::ids::{LogId, Offset};

use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::files::kept;
use crate::files::moved::{first_batch_defect, looks_moved};
use crate::files::names::{self, FileKind, Named};
use crate::locks::read;
use crate::segment::log_state::LogState;
use crate::writer::pending_reset::PendingReset;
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
        match self.try_setting_strays_aside(log) {
            Err(error) if error.is_shortage() => Ok(false),
            renamed => renamed,
        }
    }

    /// Returns the segments of a log that may have files.
    pub(crate) fn own_segments(&mut self, log: LogId) -> BTreeSet<Offset> {
        let mut own: BTreeSet<Offset> = self.replacements.merged_in(log).collect();
        let writer = self.writer(log);

        if let Some(PendingReset::Due(_)) = writer.pending_reset {
            own.extend(&writer.old_segments);
        } else if !writer.has_no_files {
            own.extend(read(&writer.state).segments.iter().map(|segment| segment.span.base));
        }
        own
    }

    fn try_setting_strays_aside(&mut self, log: LogId) -> DiskResult<bool> {
        let disk = self.shared.disk.clone();
        let own = self.own_segments(log);
        let state = read(&self.writer(log).state);
        let dir = Arc::clone(&state.dir);
        let others = other_segments(&disk, &dir, &own)?;
        let is_any_overwritten = may_be_overwritten(&disk, &state);

        // An offline log may have written more segments than it knows of.
        if state.offline.is_some() {
            let is_moved = |base| looks_moved(&disk, &names::file(&dir, base, FileKind::Log));
            return Ok(!is_any_overwritten && !others.into_iter().any(is_moved));
        }
        drop(state);

        for base in others {
            match kept::rename_stray(&disk, &dir, base) {
                Err(error) if error.kind == DiskErrorKind::NotFound => {}
                renamed => renamed?,
            }
            self.note_kept(&dir);
        }
        Ok(!is_any_overwritten)
    }
}

/// Returns whether a file with other records may have been moved over a segment of a log.
fn may_be_overwritten<D: Disk>(disk: &D, state: &LogState) -> bool {
    let spans = state.segments.iter().map(|segment| &segment.span);
    let mut in_place =
        spans.filter(|span| span.bytes > 0 && !state.moving.contains_key(&span.base));

    in_place.any(|span| {
        let path = names::file(&state.dir, span.base, FileKind::Log);

        looks_moved(disk, &path) && !matches!(first_batch_defect(disk, &path, span), Ok(None))
    })
}

/// Returns the segments in a directory that are neither empty nor among `own`.
fn other_segments<D: Disk>(disk: &D, dir: &str, own: &BTreeSet<Offset>) -> DiskResult<Vec<Offset>> {
    let entries = match disk.list(dir) {
        Err(error) if error.kind == DiskErrorKind::NotFound => return Ok(Vec::new()),
        listed => listed?,
    };

    let filled = entries.into_iter().filter(|(_, bytes)| *bytes > Some(0));
    let others = filled.filter_map(|(name, _)| match names::parse(&name) {
        Some(Named::File(base, FileKind::Log)) if !own.contains(&base) => Some(base),
        _ => None,
    });

    Ok(others.collect())
}
