//! Segments that rounds have left unsynced: those whose appends are in the append journal, and all
//! if rounds are not synced. They are synced in advance, with their log's index files, or with a
//! checkpoint.

use std::collections::BTreeSet;
use std::mem;
use std::sync::Arc;

use quipu_protocol::ids::LogId;

use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::early_sync::{Early, EarlySync};
use crate::file_cache::SegmentKey;
use crate::names::{self, FileKind};
use crate::shared_state::read;
use crate::store::{Store, Trouble};

impl<D: Disk> Store<D> {
    /// Returns segments to sync beside the lane, if it is time: one file of the journal waits to be
    /// emptied, or, if rounds are not synced, enough was appended since the last time.
    pub fn early_sync(&mut self) -> Option<EarlySync<D>> {
        let is_due = match self.options.synced {
            true => !self.journal.files[1 - self.journal.current].segments.is_empty(),
            false => self.early.bytes >= self.options.early_bytes,
        };
        let is_running = self.early.counts && self.early.done.get().is_none();
        if !is_due || is_running || self.is_early_sync_done() {
            return None;
        }
        self.end_early_sync();
        let segments = mem::take(&mut self.unsynced);
        let path = |(key, dir): (&SegmentKey, &Arc<str>)| {
            (names::file(dir, key.base, FileKind::Log), self.shelf.files.get(key))
        };
        let paths = segments.iter().map(path).collect();
        self.early = Early { bytes: 0, segments, counts: true, done: Arc::default() };
        let done = Arc::clone(&self.early.done);
        let dead = Arc::clone(&self.dead);
        Some(EarlySync { disk: self.shelf.disk.clone(), segments: paths, done, dead })
    }

    /// Returns whether the early sync has synced everything that the other file of the journal has.
    pub(crate) fn is_early_sync_done(&self) -> bool {
        self.options.synced && self.early.counts && self.early.done.get() == Some(&true)
    }

    /// Counts the segments of an early sync as unsynced again, unless it has synced them.
    pub(crate) fn end_early_sync(&mut self) {
        let Early { bytes, segments, done, .. } = mem::take(&mut self.early);
        self.early.bytes = bytes;
        if done.get() != Some(&true) {
            self.unsynced.extend(segments);
        }
    }

    /// Syncs the files that earlier rounds have left unsynced, with at most `max_open_files` open
    /// at a time.
    pub(crate) fn sync_late(&mut self) -> Result<(), Trouble> {
        self.end_early_sync();
        while self.unsynced.len() > self.options.max_open_files {
            let some = self.unsynced.keys().take(self.options.max_open_files).copied().collect();
            self.sync_segments(some, BTreeSet::new())?;
        }
        let rest = self.unsynced.keys().copied().collect();
        let dirs = std::mem::take(&mut self.unsynced_dirs);
        self.sync_segments(rest, dirs)?;
        self.drop_superseded()
    }

    /// Syncs the files of these logs that earlier rounds have left unsynced, and the index and
    /// epoch files written in this round.
    pub(crate) fn sync_late_of(&mut self, logs: &[LogId]) -> Result<(), Trouble> {
        self.end_early_sync();
        let mut keys = Vec::new();
        let mut dirs = std::mem::take(&mut self.round.dirs);
        for log in logs {
            keys.extend(SegmentKey::of_log(&self.unsynced, *log).map(|(key, _)| *key));
            let dir = read(&self.lane(*log).state).dir.clone();
            dirs.extend(self.unsynced_dirs.take(&*dir));
        }
        self.sync_segments(keys, dirs)
    }

    /// Syncs segments that earlier rounds have left unsynced, together with the other files that
    /// this round has written.
    fn sync_segments(
        &mut self,
        keys: Vec<SegmentKey>,
        dirs: BTreeSet<String>,
    ) -> Result<(), Trouble> {
        let mut files = std::mem::take(&mut self.round.others);
        for key in keys {
            let Some(dir) = self.unsynced.remove(&key) else { continue };
            files.extend(self.written_segment(&key, &dir)?);
        }
        self.sync(files, dirs.into_iter().collect())
    }

    /// Returns the file of a segment, or `None` if it was trimmed after compaction had replaced it.
    fn written_segment(&self, key: &SegmentKey, dir: &str) -> DiskResult<Option<D::File>> {
        if let Some(file) = self.shelf.files.get(key) {
            return Ok(Some(file));
        }
        let open = || self.shelf.disk.open(&names::file(dir, key.base, FileKind::Log));
        let opened = match open() {
            Err(e) if e.kind == DiskErrorKind::TooManyOpen => {
                // Without this sync, the broker could not go on. Other files can be opened again
                // later.
                self.shelf.files.forget_all();
                open()
            }
            opened => opened,
        };
        match opened {
            Err(e) if e.kind == DiskErrorKind::NotFound => Ok(None),
            opened => opened.map(Some),
        }
    }
}
