//! Loading the indexes of a segment, and building them again if their files are missing or damaged.

use std::sync::Arc;

use bytes::Bytes;
use quipu_protocol::ids::Offset;

use crate::disk::{Disk, DiskResult};
use crate::error::ReadError;
use crate::files::checksummed_file;
use crate::files::names::FileKind;
use crate::segment::index::{IndexEntry, IndexFiles, Indexes};
use crate::segment::log_state::{SegmentView, gone_or_io, read_error};
use crate::segment::shared_logs::SharedLogs;
use crate::segment::transaction_index::aborted_by;

impl<D: Disk> SharedLogs<D> {
    /// Returns the indexes of a segment that are not in memory. Entries from the index files are
    /// used as far as the files match their checksums; the rest is built from the batches. At a
    /// damaged batch the indexes end, and a reader that continues from there finds the damage
    /// itself.
    pub(crate) fn indexes(&self, view: &SegmentView) -> Result<Arc<Indexes>, ReadError> {
        self.gather(view).map(|(indexes, _)| indexes)
    }

    /// Like [`SharedLogs::indexes`], but returns an error if a batch is damaged.
    pub(crate) fn whole_indexes(&self, view: &SegmentView) -> Result<Arc<Indexes>, ReadError> {
        let (indexes, damage) = self.gather(view)?;
        damage.map_or(Ok(indexes), Err)
    }

    fn gather(&self, view: &SegmentView) -> Result<(Arc<Indexes>, Option<ReadError>), ReadError> {
        match self.indexes.get(&view.key) {
            Some(indexes) => Ok((indexes, None)),
            None => {
                let filed = self.filed(view).map_err(ReadError::Io)?;
                self.complete(view, filed.unwrap_or_else(|| Indexes::new(view.span.base)))
            }
        }
    }

    /// Rebuilds the indexes of a segment from its batches alone.
    pub(crate) fn reindex(&self, view: &SegmentView) -> Result<Arc<Indexes>, ReadError> {
        self.complete(view, Indexes::new(view.span.base)).map(|(indexes, _)| indexes)
    }

    fn filed(&self, view: &SegmentView) -> DiskResult<Option<Indexes>> {
        let Some(sum) = view.filed else { return Ok(None) };
        let read = |kind| {
            checksummed_file::read_whole(&self.disk, &view.path(kind))
                .map(Option::unwrap_or_default)
        };
        let files = IndexFiles {
            offsets: read(FileKind::Index)?,
            times: read(FileKind::TimeIndex)?,
            aborted: if view.has_aborted { read(FileKind::Aborted)? } else { Bytes::new() },
        };

        Ok(Indexes::decode(view.span.base, &files, &sum))
    }

    fn complete(
        &self,
        view: &SegmentView,
        mut indexes: Indexes,
    ) -> Result<(Arc<Indexes>, Option<ReadError>), ReadError> {
        if view.span.bytes == 0 {
            // The file may not exist yet.
            return Ok((Arc::new(Indexes::new(view.span.base)), None));
        }

        let place = indexes.place(Offset(i64::MAX));
        let file = self.file(view).map_err(|e| gone_or_io(view, e))?;
        let mut scanner = view.scanner(&self.disk, file, place);
        let mut next = place.map_or(view.span.base, |p: IndexEntry| p.last);
        let damage = loop {
            match scanner.next() {
                Ok(None) => break None,
                Ok(Some(step)) => {
                    next = step.header.next_offset();
                    indexes.renote(&step.header, step.position, step.size, view.interval);
                    if let Some(aborted) = step.batch.as_ref().and_then(aborted_by) {
                        indexes.note_aborted(aborted);
                    }
                }
                Err(error) => match read_error(view, next, error) {
                    ReadError::Io(e) => return Err(ReadError::Io(e)),
                    damage => break Some(damage),
                },
            }
        };

        let indexes = Arc::new(indexes);
        if damage.is_none() && self.has(&view.key) {
            self.indexes.put(view.key, Arc::clone(&indexes), indexes.bytes());
        }
        Ok((indexes, damage))
    }
}
