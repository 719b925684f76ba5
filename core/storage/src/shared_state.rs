//! The state that the lane and readers share: the segments of every log, behind short locks that
//! are never held during I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use bytes::Bytes;
use quipu_protocol::ids::{LogId, Offset};

use crate::aborted::aborted_by;
use crate::batch_walk::{Stumble, Walk};
use crate::checksummed_file;
use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::error::ReadError;
use crate::file_cache::{Cache, SegmentKey};
use crate::index::{IndexFiles, IndexSum, Indexes, Place};
use crate::names::{self, FileKind};
use crate::ops::{EpochStart, SegmentSpan};

/// The current state of one log.
#[derive(Clone, Debug)]
pub(crate) struct LogState {
    pub(crate) dir: Arc<str>,
    pub(crate) start: Offset,
    pub(crate) end: Offset,
    pub(crate) interval: u32,
    pub(crate) segments: Vec<Segment>,
    pub(crate) epochs: Vec<EpochStart>,
    /// Whether the log is compacted: batches may be missing between two others. Otherwise a gap is
    /// damage.
    pub(crate) compacted: bool,
    /// The base offsets of the segments with markers of aborted transactions.
    pub(crate) aborted: BTreeSet<Offset>,
    /// The compacted segments whose files are not in their places yet, by base offset, with the
    /// numbers of the files.
    pub(crate) moving: BTreeMap<Offset, u64>,
    /// The first offset that was not compacted yet.
    pub(crate) compacted_to: Offset,
    /// How often compaction has replaced segments.
    pub(crate) replacements: u64,
    /// Why the log is offline: what is damaged, and where.
    pub(crate) offline: Option<String>,
}

/// One segment of a log.
#[derive(Clone, Debug)]
pub(crate) struct Segment {
    pub(crate) span: SegmentSpan,
    /// A number that is unique to this state of the file. It changes when the segment is truncated.
    pub(crate) birth: u64,
    /// The indexes, while they are in memory. Those of a segment that is being appended to always
    /// are.
    pub(crate) loaded: Option<Box<Indexes>>,
    /// Lengths and checksums of the index files, if they were written. The files may lack the
    /// newest entries.
    pub(crate) filed: Option<IndexSum>,
    /// The size of the segment in bytes when the index files were written.
    pub(crate) filed_bytes: u64,
}

/// A copy of one segment's state, which a reader uses after it has released the lock.
#[derive(Clone, Debug)]
pub(crate) struct View {
    pub(crate) key: SegmentKey,
    pub(crate) dir: Arc<str>,
    pub(crate) span: SegmentSpan,
    pub(crate) interval: u32,
    filed: Option<IndexSum>,
    /// Where the segment ends, if the log is compacted.
    gaps_below: Option<Offset>,
    /// Whether the segment has the marker of an aborted transaction.
    pub(crate) has_aborted: bool,
    /// The number of the segment's file, if compaction has written it and it may not be in its
    /// place yet.
    pub(crate) moving: Option<u64>,
}

impl Segment {
    /// Creates a segment without batches.
    pub(crate) fn empty(base: Offset, birth: u64) -> Segment {
        let span = SegmentSpan {
            base,
            bytes: 0,
            first_timestamp: quipu_protocol::time::Timestamp(-1),
            max_timestamp: quipu_protocol::time::Timestamp(-1),
        };
        Segment {
            span,
            birth,
            loaded: Some(Box::new(Indexes::new(base))),
            filed: None,
            filed_bytes: 0,
        }
    }
}

impl LogState {
    /// Creates the state of a log without batches that starts at this offset.
    pub(crate) fn empty(dir: &str, start: Offset, interval: u32, birth: u64) -> LogState {
        LogState {
            dir: Arc::from(dir),
            start,
            end: start,
            interval,
            segments: vec![Segment::empty(start, birth)],
            epochs: Vec::new(),
            compacted: false,
            aborted: BTreeSet::new(),
            moving: BTreeMap::new(),
            compacted_to: Offset(0),
            replacements: 0,
            offline: None,
        }
    }

    /// Returns the index of the segment that contains this offset, or would contain it.
    pub(crate) fn segment_of(&self, offset: Offset) -> usize {
        self.segments.partition_point(|s| s.span.base <= offset).saturating_sub(1)
    }

    /// Returns true if the log still has the segment with this base offset and birth number.
    pub(crate) fn has(&self, base: Offset, birth: u64) -> bool {
        let segment = self.segments.get(self.segment_of(base));
        segment.is_some_and(|segment| (segment.span.base, segment.birth) == (base, birth))
    }

    /// Returns the indexes of a segment if they are in memory, and the segment is still in the
    /// state that the key names.
    pub(crate) fn loaded(&self, key: &SegmentKey) -> Option<&Indexes> {
        let segment =
            self.segments.get(self.segment_of(key.base)).filter(|_| self.has(key.base, key.birth));
        segment?.loaded.as_deref()
    }

    /// Returns the active segment.
    pub(crate) fn active(&mut self) -> &mut Segment {
        self.segments.last_mut().expect("a log has a segment")
    }

    /// Copies the state of one segment.
    pub(crate) fn view(&self, log: LogId, segment: usize) -> View {
        let s = &self.segments[segment];
        View {
            key: SegmentKey { log, base: s.span.base, birth: s.birth },
            dir: Arc::clone(&self.dir),
            span: s.span,
            interval: self.interval,
            filed: s.filed,
            has_aborted: self.aborted.contains(&s.span.base),
            moving: self.moving.get(&s.span.base).copied(),
            gaps_below: self
                .compacted
                .then(|| self.segments.get(segment + 1).map_or(self.end, |s| s.span.base)),
        }
    }

    /// Removes the epochs that ended before the new log start offset. The epoch that contains
    /// `start` then begins there.
    pub(crate) fn trim_epochs(epochs: &mut Vec<EpochStart>, start: Offset) {
        let below = epochs.partition_point(|e| e.start <= start);
        epochs.drain(..below.saturating_sub(1));
        if let Some(first) = epochs.first_mut().filter(|_| below > 0) {
            first.start = start;
        }
    }
}

impl View {
    /// Returns the path of one of the segment's files.
    pub(crate) fn path(&self, kind: FileKind) -> String {
        names::file(&self.dir, self.span.base, kind)
    }

    /// Returns a walk over the batches of the segment, from this place on or from the first batch
    /// on.
    pub(crate) fn walk<'a, D: Disk>(
        &self,
        disk: &'a D,
        file: D::File,
        from: Option<Place>,
    ) -> Walk<'a, D> {
        let walk = Walk::headers(disk, file, from.map_or(0, |p| p.position), self.span.bytes);
        let walk =
            walk.with_gaps_below(self.gaps_below).with_first_timestamp(self.span.first_timestamp);
        if from.is_none() { walk.expecting(self.span.base) } else { walk }
    }

    /// Returns the error message for damage at this position and offset.
    pub(crate) fn damage(&self, position: u64, offset: Offset, why: &str) -> String {
        format!(
            "{} is damaged at byte {position} (offset {offset}): {why}",
            self.path(FileKind::Log)
        )
    }
}

/// The logs of a log directory, with caches of open files and indexes.
pub(crate) struct Shelf<D: Disk> {
    pub(crate) disk: D,
    logs: Arc<RwLock<BTreeMap<LogId, Arc<RwLock<LogState>>>>>,
    pub(crate) files: Cache<D::File>,
    pub(crate) indexes: Cache<Arc<Indexes>>,
    /// The offset at which a read has last met damage in each log.
    pub(crate) unreadable: Arc<RwLock<BTreeMap<LogId, Offset>>>,
}

impl<D: Disk> Clone for Shelf<D> {
    fn clone(&self) -> Self {
        Shelf {
            disk: self.disk.clone(),
            logs: Arc::clone(&self.logs),
            files: self.files.clone(),
            indexes: self.indexes.clone(),
            unreadable: Arc::clone(&self.unreadable),
        }
    }
}

impl<D: Disk> Shelf<D> {
    /// Creates an empty shelf that caches up to `open_files` files and `index_bytes` bytes of
    /// indexes.
    pub(crate) fn new(disk: D, open_files: usize, index_bytes: usize) -> Shelf<D> {
        let files = Cache::new(open_files);
        let indexes = Cache::new(index_bytes);
        Shelf { disk, logs: Arc::default(), files, indexes, unreadable: Arc::default() }
    }

    /// Adds a log.
    pub(crate) fn put(&self, log: LogId, state: LogState) -> Arc<RwLock<LogState>> {
        let shared = Arc::new(RwLock::new(state));
        write(&self.logs).insert(log, Arc::clone(&shared));
        shared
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
    pub(crate) fn file(&self, view: &View) -> DiskResult<D::File> {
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
    fn open_segment(&self, view: &View) -> DiskResult<D::File> {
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
        self.log(key.log).is_some_and(|log| read(&log).has(key.base, key.birth))
    }

    /// Returns the indexes of a segment that are not in memory. Entries from the index files are
    /// used as far as the files match their checksums; the rest is built from the batches. At a
    /// damaged batch the indexes end, and a reader that continues from there finds the damage
    /// itself.
    pub(crate) fn indexes(&self, view: &View) -> Result<Arc<Indexes>, ReadError> {
        self.gather(view).map(|(indexes, _)| indexes)
    }

    /// Like [`Shelf::indexes`], but returns an error if a batch is damaged.
    pub(crate) fn whole_indexes(&self, view: &View) -> Result<Arc<Indexes>, ReadError> {
        let (indexes, damage) = self.gather(view)?;
        damage.map_or(Ok(indexes), Err)
    }

    fn gather(&self, view: &View) -> Result<(Arc<Indexes>, Option<ReadError>), ReadError> {
        match self.indexes.get(&view.key) {
            Some(indexes) => Ok((indexes, None)),
            None => {
                let filed = self.filed(view).map_err(ReadError::Io)?;
                self.complete(view, filed.unwrap_or_else(|| Indexes::new(view.span.base)))
            }
        }
    }

    /// Rebuilds the indexes of a segment from its batches alone.
    pub(crate) fn reindex(&self, view: &View) -> Result<Arc<Indexes>, ReadError> {
        self.complete(view, Indexes::new(view.span.base)).map(|(indexes, _)| indexes)
    }

    fn filed(&self, view: &View) -> DiskResult<Option<Indexes>> {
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
        view: &View,
        mut indexes: Indexes,
    ) -> Result<(Arc<Indexes>, Option<ReadError>), ReadError> {
        if view.span.bytes == 0 {
            // The file may not exist yet.
            return Ok((Arc::new(Indexes::new(view.span.base)), None));
        }
        let place = indexes.place(Offset(i64::MAX));
        let file = self.file(view).map_err(|e| gone_or_io(view, e))?;
        let mut walk = view.walk(&self.disk, file, place);
        let mut next = place.map_or(view.span.base, |p: Place| p.last);
        let damage = loop {
            match walk.next() {
                Ok(None) => break None,
                Ok(Some(step)) => {
                    next = step.header.next_offset();
                    indexes.renote(&step.header, (step.position, step.size), view.interval);
                    step.batch
                        .as_ref()
                        .and_then(aborted_by)
                        .into_iter()
                        .for_each(|a| indexes.note_aborted(a));
                }
                Err(stumble) => match stumbled(view, next, stumble) {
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

/// Converts an error while reading a segment into a read error. `offset` is the offset that was
/// expected there.
pub(crate) fn stumbled(view: &View, offset: Offset, stumble: Stumble) -> ReadError {
    match stumble {
        Stumble::Bad { position, why } => ReadError::Damaged(view.damage(position, offset, &why)),
        Stumble::Io(e) => gone_or_io(view, e),
    }
}

/// Converts a disk error into a read error. A missing file is reported as damage; the reader then
/// checks whether the segment was removed meanwhile.
pub(crate) fn gone_or_io(view: &View, e: crate::disk::DiskError) -> ReadError {
    match e.kind {
        DiskErrorKind::NotFound => {
            ReadError::Damaged(view.damage(0, view.span.base, "the file is missing"))
        }
        _ => ReadError::Io(e),
    }
}

/// Locks for reading. A panic in another thread does not invalidate the state, because every change
/// is made in one piece.
pub(crate) fn read<T>(lock: &RwLock<T>) -> RwLockReadGuard<'_, T> {
    lock.read().unwrap_or_else(PoisonError::into_inner)
}

/// Locks for writing.
pub(crate) fn write<T>(lock: &RwLock<T>) -> RwLockWriteGuard<'_, T> {
    lock.write().unwrap_or_else(PoisonError::into_inner)
}
