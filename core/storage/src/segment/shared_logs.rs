//! The logs of a directory as writers and readers share them, with their files and indexes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, RwLock};

use quipu_protocol::ids::{LogId, Offset};

use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::files::kept;
use crate::files::names::{self, FileKind};
use crate::locks::{read, write};
use crate::ops::KeptRecords;
use crate::segment::file_cache::{Cache, SegmentKey};
use crate::segment::index::Indexes;
use crate::segment::log_state::{LogState, SegmentView};

/// The logs of a log directory, with caches of open files and indexes.
#[derive(Clone)]
pub(crate) struct SharedLogs<D: Disk> {
    pub(crate) disk: D,
    logs: Arc<RwLock<BTreeMap<LogId, Arc<RwLock<LogState>>>>>,
    pub(crate) files: Cache<D::File>,
    pub(crate) indexes: Cache<Arc<Indexes>>,
    /// The offset at which a read has last met damage in each log.
    pub(crate) unreadable: Arc<RwLock<BTreeMap<LogId, Offset>>>,
    /// The names in the root under which records may be set aside, and how often each was noted.
    kept: Arc<RwLock<BTreeMap<String, u64>>>,
}

impl<D: Disk> SharedLogs<D> {
    /// Creates an empty set of logs that caches up to `open_files` files and `index_bytes` bytes of
    /// indexes.
    pub(crate) fn new(disk: D, open_files: usize, index_bytes: usize) -> SharedLogs<D> {
        let files = Cache::new(open_files);
        let indexes = Cache::new(index_bytes);
        SharedLogs {
            disk,
            logs: Arc::default(),
            files,
            indexes,
            unreadable: Arc::default(),
            kept: Arc::default(),
        }
    }

    /// Notes that records are set aside under a name in the root.
    pub(crate) fn note_kept(&self, place: &str) {
        *write(&self.kept).entry(place.to_owned()).or_default() += 1;
    }

    /// Lists the records that are set aside, and forgets the names that have none any more.
    pub(crate) fn list_kept(&self) -> DiskResult<Vec<KeptRecords>> {
        let places = read(&self.kept).clone();
        let found = kept::find(&self.disk, places.keys())?;
        let in_use: BTreeSet<&str> =
            found.iter().filter_map(|kept| kept.path.split('/').next()).collect();

        // Another lane may have set records aside meanwhile.
        write(&self.kept)
            .retain(|place, notes| in_use.contains(&**place) || places.get(place) != Some(notes));
        Ok(found)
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
    pub(crate) fn open_segment(&self, view: &SegmentView) -> DiskResult<D::File> {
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
    pub(super) fn has(&self, key: &SegmentKey) -> bool {
        self.log(key.log).is_some_and(|log| read(&log).has(key.base, key.generation))
    }

    /// Drops the cached file and indexes of a segment.
    pub(crate) fn forget_segment(&self, key: &SegmentKey) {
        self.files.forget(key);
        self.indexes.forget(key);
    }
}
