//! Rounds of appends that are written, but not synced yet. The lane writes the next ones while
//! another thread syncs these.
//!
//! Only appends overlap with a sync. Every other operation relies on all earlier ones being
//! durable, so `Store::run` must not be called while a written round is not synced.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::{Arc, OnceLock};

use crate::disk::Disk;
use crate::error::LogDirFailure;
use crate::files::synced_ends::{self, SlotWrite};
use crate::ops::Stored;
use crate::segment::file_cache::SegmentKey;

/// Appends that are written and not synced, with their result.
pub struct WrittenRound<D: Disk> {
    pub(super) disk: D,
    pub(super) files: BTreeMap<SegmentKey, D::File>,
    pub(super) others: Vec<D::File>,
    pub(super) dirs: BTreeSet<String>,
    /// What to write to `synced-ends` after the sync.
    pub(super) ends: Vec<SlotWrite<D>>,
    pub(super) stored: Stored,
    pub(super) failure: Arc<OnceLock<LogDirFailure>>,
}

/// A round that was written, or the error of the disk.
pub type Written<D> = Result<WrittenRound<D>, LogDirFailure>;

/// Adds the next round to those that wait for their sync. After an error, no later round counts.
pub fn joined<D: Disk>(waiting: Option<Written<D>>, next: Written<D>) -> Written<D> {
    let Some(waiting) = waiting else { return next };
    let mut first = waiting?;
    let next = next?;
    first.join(next);
    Ok(first)
}

impl<D: Disk> WrittenRound<D> {
    /// Adds the round that was written next. Both are then synced together.
    pub fn join(&mut self, next: WrittenRound<D>) {
        self.files.extend(next.files);
        self.others.extend(next.others);
        self.dirs.extend(next.dirs);
        self.ends.extend(next.ends);

        let mut failed = mem::replace(&mut self.stored, next.stored).failed;
        // One failure is reported for each log, as if this had been one round from the start.
        self.stored.failed.retain(|later| failed.iter().all(|failure| failure.log != later.log));
        self.stored.failed.append(&mut failed);
    }

    /// Makes the round durable, and returns its result.
    ///
    /// # Errors
    /// The disk failed. The log directory is not used any more.
    pub fn sync(self) -> Result<Stored, LogDirFailure> {
        if let Some(failure) = self.failure.get() {
            return Err(failure.clone());
        }

        let files: Vec<D::File> = self.files.into_values().chain(self.others).collect();
        let dirs: Vec<&str> = self.dirs.iter().map(String::as_str).collect();
        match self.disk.sync(&files, &dirs).and_then(|()| synced_ends::write(&self.disk, self.ends))
        {
            Ok(()) => Ok(self.stored),
            Err(e) => Err(self.failure.get_or_init(|| e.into()).clone()),
        }
    }
}
