//! Writing the files beside the records of a log: its indexes and leader epochs. They may be out of
//! date, and are brought up to date for a few logs at a time, so that appends to other logs never
//! wait long.

use quipu_protocol::ids::LogId;

use crate::checksummed_file;
use crate::disk::{Disk, DiskResult};
use crate::epoch_file;
use crate::index::{IndexFiles, IndexSum};
use crate::names::FileKind;
use crate::ops::TIDIED_AT_ONCE;
use crate::shared_state::{View, read, write};
use crate::store::{Store, Trouble};

/// The number of bytes that a segment may grow before its index files are written again.
const INDEX_BEHIND: u64 = 1 << 20;

impl<D: Disk> Store<D> {
    /// Writes the index and epoch files of these logs. If nothing was appended to a log since the
    /// last time, or with `clean`, its active segment file is also truncated to its batches, and
    /// the memory for its indexes is released.
    pub(crate) fn tidy(&mut self, logs: &[LogId], clean: bool) -> Result<(), Trouble> {
        for log in logs {
            let done = self.flush(*log);
            self.settle(done).map_err(Trouble::Dead)?;
            let rests = clean || !self.lane(*log).written;
            if rests {
                self.draw_back_if_whole(*log)?;
            }
            self.file_indexes(*log, rests)?;
            self.file_epochs(*log)?;
            self.lane(*log).written = false;
        }
        if self.options.synced { Ok(()) } else { self.sync_late_of(logs) }
    }

    /// Writes the index and epoch files of all logs before an orderly shutdown.
    pub(crate) fn tidy_all(&mut self) -> Result<(), Trouble> {
        let logs: Vec<LogId> = self.logs.keys().copied().collect();
        for some in logs.chunks(TIDIED_AT_ONCE) {
            self.tidy(some, true)?;
            if self.round.others.len() + self.round.touched.len()
                >= self.options.max_open_files.div_ceil(2)
            {
                self.sync_round()?;
            }
        }
        Ok(())
    }

    /// Writes the indexes of closed segments, and those of the active segment if its files are far
    /// behind. They are never synced: after a power loss, their checksums show whether they are
    /// intact.
    fn file_indexes(&mut self, log: LogId, rests: bool) -> Result<(), Trouble> {
        let state = self.lane(log).state.clone();
        let count = read(&state).segments.len();
        for i in 0..count {
            let idle = i + 1 < count || rests;
            let (view, encoded, behind) = {
                let mut state = write(&state);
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
            let filed =
                if behind > 0 { Some(file_index(&self.shelf.disk, &view, encoded)?) } else { None };
            let segment = &mut write(&state).segments[i];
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
    fn file_epochs(&mut self, log: LogId) -> Result<(), Trouble> {
        let lane = self.logs.get_mut(&log).expect("looked at just now");
        if !lane.epochs_changed || lane.missing {
            return Ok(());
        }
        let state = read(&lane.state);
        match epoch_file::write(&self.shelf.disk, &state.dir, &state.epochs) {
            Ok(()) => lane.epochs_changed = false,
            // Leave the file out of date for now.
            Err(e) if e.is_shortage() => {}
            Err(e) => return Err(e.into()),
        }
        Ok(())
    }
}

/// Removes the index files of a segment.
pub(crate) fn remove_indexes<D: Disk>(disk: &D, view: &View) -> DiskResult<()> {
    checksummed_file::remove_if_there(disk, &view.path(FileKind::Index))?;
    checksummed_file::remove_if_there(disk, &view.path(FileKind::TimeIndex))?;
    if view.has_aborted {
        checksummed_file::remove_if_there(disk, &view.path(FileKind::Aborted))?;
    }
    Ok(())
}

/// Writes the index files of a segment. Returns `None` if the disk is full; the index is then
/// rebuilt from the batches when it is needed.
fn file_index<D: Disk>(disk: &D, view: &View, files: IndexFiles) -> DiskResult<Option<IndexSum>> {
    let sum = IndexSum::of(&files);
    if files == IndexFiles::default() {
        return Ok(None);
    }
    let mut written = true;
    if !files.aborted.is_empty() {
        written &= checksummed_file::write_new(disk, &view.path(FileKind::Aborted), files.aborted)?
            .is_some();
    }
    written &=
        checksummed_file::write_new(disk, &view.path(FileKind::Index), files.offsets)?.is_some();
    written &=
        checksummed_file::write_new(disk, &view.path(FileKind::TimeIndex), files.times)?.is_some();
    Ok(written.then_some(sum))
}
