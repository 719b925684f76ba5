//! Writing the files beside the records of a log: its indexes and leader epochs. They may be out of
//! date, and are brought up to date for a few logs at a time, so that appends to other logs never
//! wait long.

use quipu_protocol::ids::LogId;

use crate::disk::{Disk, DiskResult};
use crate::files::names::FileKind;
use crate::files::{checksummed_file, epoch_file};
use crate::locks::{read, write};
use crate::segment::index::{IndexFiles, IndexSum};
use crate::segment::log_state::SegmentView;
use crate::writer::log_writer::LogWriter;

/// The number of bytes that a segment may grow before its index files are written again.
const INDEX_BEHIND: u64 = 1 << 20;

/// Whether a log is being appended to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Activity {
    Busy,
    Idle,
}

impl LogWriter {
    /// Writes the indexes of closed segments, and those of the active segment if its files are far
    /// behind. They are never synced: after a power loss, their checksums show whether they are
    /// intact.
    pub(crate) fn write_indexes<D: Disk>(
        &self,
        disk: &D,
        log: LogId,
        activity: Activity,
    ) -> DiskResult<()> {
        let count = read(&self.state).segments.len();
        for i in 0..count {
            let idle = i + 1 < count || activity == Activity::Idle;
            let (view, encoded, behind) = {
                let mut state = write(&self.state);
                let segment = &mut state.segments[i];
                let Some(indexes) = &mut segment.loaded else { continue };

                let behind = segment.span.bytes - segment.filed_bytes;
                if !(idle || behind >= INDEX_BEHIND) {
                    continue;
                }

                indexes.note_peak();
                let encoded = indexes.encode();
                (state.view(log, i), encoded, behind)
            };

            let filed = if behind > 0 { Some(write_files(disk, &view, encoded)?) } else { None };
            let segment = &mut write(&self.state).segments[i];
            if let Some(filed) = filed {
                (segment.filed, segment.filed_bytes) = (filed, view.span.bytes);
            }

            if idle {
                segment.loaded = None;
            }
        }

        Ok(())
    }

    /// Writes the epoch file of a log if it is out of date. It is never synced: recovery checks its
    /// length.
    pub(crate) fn write_epochs<D: Disk>(&mut self, disk: &D) -> DiskResult<()> {
        if !self.epochs_changed || self.has_no_files {
            return Ok(());
        }

        let state = read(&self.state);
        match epoch_file::write(disk, &state.dir, &state.epochs) {
            Ok(()) => self.epochs_changed = false,
            // Leave the file out of date for now.
            Err(e) if e.is_shortage() => {}
            Err(e) => return Err(e),
        }

        Ok(())
    }
}

/// Removes the index files of a segment.
pub(crate) fn remove_indexes<D: Disk>(disk: &D, view: &SegmentView) -> DiskResult<()> {
    checksummed_file::remove_if_there(disk, &view.path(FileKind::Index))?;
    checksummed_file::remove_if_there(disk, &view.path(FileKind::TimeIndex))?;
    if view.has_aborted {
        checksummed_file::remove_if_there(disk, &view.path(FileKind::Aborted))?;
    }
    Ok(())
}

/// Writes the index files of a segment. Returns `None` if the disk is full; the index is then
/// rebuilt from the batches when it is needed.
fn write_files<D: Disk>(
    disk: &D,
    view: &SegmentView,
    files: IndexFiles,
) -> DiskResult<Option<IndexSum>> {
    let sum = IndexSum::of(&files);
    if files == IndexFiles::default() {
        return Ok(None);
    }

    let write_file = |kind, contents| {
        checksummed_file::write_new(disk, &view.path(kind), contents).map(|file| file.is_some())
    };
    let mut written = true;

    if !files.aborted.is_empty() {
        written &= write_file(FileKind::Aborted, files.aborted)?;
    }

    written &= write_file(FileKind::Index, files.offsets)?;
    written &= write_file(FileKind::TimeIndex, files.times)?;

    Ok(written.then_some(sum))
}
