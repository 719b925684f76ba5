//! Segments that rounds have left unsynced: those whose appends are in the append journal, and all
//! if rounds are not synced. They are synced in advance, with their log's index files, or with a
//! checkpoint.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::{Arc, OnceLock};

use quipu_protocol::ids::LogId;

use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::error::LogDirFailure;
use crate::files::names::{self, FileKind};
use crate::segment::file_cache::SegmentKey;
use crate::segment::shared_logs::SharedLogs;
use crate::writer::early_sync::EarlySync;
use crate::writer::round::Round;

/// The segments and directories of one lane that are written, but not synced.
#[derive(Default)]
pub(crate) struct UnsyncedSegments {
    /// The segments, with their directories.
    segments: BTreeMap<SegmentKey, Arc<str>>,
    dirs: BTreeSet<String>,
    early: LastEarlySync,
}

/// The early sync that was begun last.
#[derive(Default)]
struct LastEarlySync {
    /// The bytes that were appended since it began.
    bytes: usize,
    /// Its segments, with their directories.
    segments: BTreeMap<SegmentKey, Arc<str>>,
    /// Whether its result is still of interest.
    counts: bool,
    /// Set at its end: whether it has synced all of them.
    done: Arc<OnceLock<bool>>,
}

impl UnsyncedSegments {
    pub(crate) fn insert(&mut self, key: SegmentKey, dir: Arc<str>) {
        self.segments.insert(key, dir);
    }

    pub(crate) fn insert_dirs(&mut self, dirs: BTreeSet<String>) {
        self.dirs.extend(dirs);
    }

    /// Forgets a segment that need not be synced any more.
    pub(crate) fn remove(&mut self, key: &SegmentKey) {
        self.segments.remove(key);
    }

    /// Forgets the segments and the directory of a log that is removed.
    pub(crate) fn remove_log(&mut self, log: LogId, dir: &str) {
        self.segments.retain(|key, _| key.log != log);
        self.dirs.remove(dir);
    }

    /// Counts bytes that are appended.
    pub(crate) fn count_appended(&mut self, bytes: usize) {
        self.early.bytes += bytes;
    }

    /// Returns the bytes that were appended since the last early sync began.
    pub(crate) fn appended_bytes(&self) -> usize {
        self.early.bytes
    }

    /// Hands all segments to a new early sync.
    pub(crate) fn begin_early_sync<D: Disk>(
        &mut self,
        shared: &SharedLogs<D>,
        failure: Arc<OnceLock<LogDirFailure>>,
    ) -> EarlySync<D> {
        self.end_early_sync();

        let segments = mem::take(&mut self.segments);
        let paths = segments
            .iter()
            .map(|(key, dir)| (names::file(dir, key.base, FileKind::Log), shared.files.get(key)))
            .collect();
        self.early = LastEarlySync { bytes: 0, segments, counts: true, done: Arc::default() };

        let done = Arc::clone(&self.early.done);
        EarlySync { disk: shared.disk.clone(), segments: paths, done, failure }
    }

    pub(crate) fn is_early_sync_running(&self) -> bool {
        self.early.counts && self.early.done.get().is_none()
    }

    /// Returns whether the early sync has synced all of its segments. With synced rounds, those are
    /// all that the other half of the journal has.
    pub(crate) fn is_early_sync_done(&self) -> bool {
        self.early.counts && self.early.done.get() == Some(&true)
    }

    /// Counts the segments of an early sync as unsynced again, unless it has synced them.
    pub(crate) fn end_early_sync(&mut self) {
        let LastEarlySync { bytes, segments, done, .. } = mem::take(&mut self.early);
        self.early.bytes = bytes;
        if done.get() != Some(&true) {
            self.segments.extend(segments);
        }
    }

    /// Syncs everything, with at most `max_open_files` segments open at a time. The round's other
    /// files share the first sync.
    pub(crate) fn sync_all<D: Disk>(
        &mut self,
        shared: &SharedLogs<D>,
        round: &mut Round<D>,
        max_open_files: usize,
    ) -> DiskResult<()> {
        self.end_early_sync();

        while self.segments.len() > max_open_files {
            let some = self.segments.keys().take(max_open_files).copied().collect();
            self.sync_segments(shared, round, some, BTreeSet::new())?;
        }

        let rest = self.segments.keys().copied().collect();
        let dirs = mem::take(&mut self.dirs);
        self.sync_segments(shared, round, rest, dirs)
    }

    /// Syncs the segments and directories of these logs, with the other files and the directories
    /// that the round has changed.
    pub(crate) fn sync_logs<D: Disk>(
        &mut self,
        shared: &SharedLogs<D>,
        round: &mut Round<D>,
        logs: impl Iterator<Item = (LogId, Arc<str>)>,
    ) -> DiskResult<()> {
        self.end_early_sync();

        let mut keys = Vec::new();
        let mut dirs = mem::take(&mut round.dirs);
        for (log, dir) in logs {
            keys.extend(SegmentKey::of_log(&self.segments, log).map(|(key, _)| *key));
            dirs.extend(self.dirs.take(&*dir));
        }

        self.sync_segments(shared, round, keys, dirs)
    }

    fn sync_segments<D: Disk>(
        &mut self,
        shared: &SharedLogs<D>,
        round: &mut Round<D>,
        keys: Vec<SegmentKey>,
        dirs: BTreeSet<String>,
    ) -> DiskResult<()> {
        let mut files = mem::take(&mut round.others);
        for key in keys {
            let Some(dir) = self.segments.remove(&key) else { continue };
            files.extend(open_segment(shared, &key, &dir)?);
        }

        shared.disk.sync(&files, &dirs.iter().map(String::as_str).collect::<Vec<_>>())
    }
}

/// Returns the file of a segment, or `None` if it was trimmed after compaction had replaced it.
fn open_segment<D: Disk>(
    shared: &SharedLogs<D>,
    key: &SegmentKey,
    dir: &str,
) -> DiskResult<Option<D::File>> {
    if let Some(file) = shared.files.get(key) {
        return Ok(Some(file));
    }

    let open = || shared.disk.open(&names::file(dir, key.base, FileKind::Log));
    let opened = match open() {
        Err(e) if e.kind == DiskErrorKind::TooManyOpen => {
            // Without this sync, the broker could not go on. Other files can be opened again
            // later.
            shared.files.forget_all();
            open()
        }
        opened => opened,
    };

    match opened {
        Err(e) if e.kind == DiskErrorKind::NotFound => Ok(None),
        opened => opened.map(Some),
    }
}
