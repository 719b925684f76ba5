//! The logs of a directory as writers and readers share them, with their files and indexes.

use std::collections::BTreeMap;
use std::sync::{Arc, RwLock};

use bytes::Bytes;
use quipu_protocol::ids::{LogId, Offset};

use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::error::ReadError;
use crate::files::checksummed_file;
use crate::files::names::{self, FileKind};
use crate::locks::{read, write};
use crate::segment::file_cache::{Cache, SegmentKey};
use crate::segment::index::{IndexEntry, IndexFiles, Indexes};
use crate::segment::log_state::{LogState, SegmentView, gone_or_io, read_error};
use crate::segment::transaction_index::aborted_by;

/// The logs of a log directory, with caches of open files and indexes.
pub(crate) struct SharedLogs<D: Disk> {
    pub(crate) disk: D,
    logs: Arc<RwLock<BTreeMap<LogId, Arc<RwLock<LogState>>>>>,
    pub(crate) files: Cache<D::File>,
    pub(crate) indexes: Cache<Arc<Indexes>>,
    /// The offset at which a read has last met damage in each log.
    pub(crate) unreadable: Arc<RwLock<BTreeMap<LogId, Offset>>>,
}

impl<D: Disk> Clone for SharedLogs<D> {
    fn clone(&self) -> Self {
        SharedLogs {
            disk: self.disk.clone(),
            logs: Arc::clone(&self.logs),
            files: self.files.clone(),
            indexes: self.indexes.clone(),
            unreadable: Arc::clone(&self.unreadable),
        }
    }
}

impl<D: Disk> SharedLogs<D> {
    /// Creates an empty set of logs that caches up to `open_files` files and `index_bytes` bytes of
    /// indexes.
    pub(crate) fn new(disk: D, open_files: usize, index_bytes: usize) -> SharedLogs<D> {
        let files = Cache::new(open_files);
        let indexes = Cache::new(index_bytes);
        SharedLogs { disk, logs: Arc::default(), files, indexes, unreadable: Arc::default() }
    }

    /// Adds a log.
    pub(crate) fn put(&self, log: LogId, state: LogState) -> Arc<RwLock<LogState>> {
        let state = Arc::new(RwLock::new(state));
        write(&self.logs).insert(log, Arc::clone(&state));
        state
    }

    /// Removes a log, with its cached files and indexes: an open file would keep its disk space
    /// allocated.
    pub(crate) fn take(&self, log: LogId) {
        write(&self.logs).remove(&log);
        write(&self.unreadable).remove(&log);
        self.files.forget_log(log);
        self.indexes.forget_log(log);
    }

    /// Returns a log, or `None` if it does not exist.
    pub(crate) fn log(&self, log: LogId) -> Option<Arc<RwLock<LogState>>> {
        read(&self.logs).get(&log).cloned()
    }

    /// Returns the open file of a segment, opening it if necessary.
    pub(crate) fn file(&self, view: &SegmentView) -> DiskResult<D::File> {
        if let Some(file) = self.files.get(&view.key) {
            return Ok(file);
        }

        let file = self.open_segment(view)?;
        self.files.put(view.key, file.clone(), 1);
        if !self.has(&view.key) {
            // The segment was removed while its file was being opened. Nothing else would drop the
            // file from the cache.
            self.files.forget(&view.key);
        }

        Ok(file)
    }

    /// Opens the file of a segment. A compacted one may be moved to its place at this moment.
    fn open_segment(&self, view: &SegmentView) -> DiskResult<D::File> {
        let moving =
            view.moving.map(|n| self.disk.open(&names::cleaned(&view.dir, view.span.base, n)));
        match moving {
            Some(Err(e)) if e.kind == DiskErrorKind::NotFound => {
                self.disk.open(&view.path(FileKind::Log))
            }
            Some(opened) => opened,
            None => self.disk.open(&view.path(FileKind::Log)),
        }
    }

    /// Returns true if the segment still exists in the state that the key names.
    fn has(&self, key: &SegmentKey) -> bool {
        self.log(key.log).is_some_and(|log| read(&log).has(key.base, key.generation))
    }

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

    /// Drops the cached file and indexes of a segment.
    pub(crate) fn forget_segment(&self, key: &SegmentKey) {
        self.files.forget(key);
        self.indexes.forget(key);
    }
}
