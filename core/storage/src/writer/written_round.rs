//! Rounds of appends that are written, but not synced yet. The lane writes the next ones while
//! other threads sync these.
//!
//! Only appends overlap with a sync. Every other operation relies on all earlier ones being
//! durable, so `Store::run` must not be called while a written round is not synced.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::{Arc, OnceLock};

use crate::disk::{Disk, DiskError};
use crate::error::LogDirFailure;
use crate::files::synced_ends::{self, SlotWrite};
use crate::ops::Stored;
use crate::segment::file_cache::SegmentKey;
use crate::writer::journal_file::UnsyncedFrame;

/// Appends that are written and not synced, with their result.
pub struct WrittenRound<D: Disk> {
    pub(super) segments: BTreeMap<SegmentKey, D::File>,
    pub(super) others: Vec<D::File>,
    pub(super) dirs: BTreeSet<String>,
    /// Whether the append journal has its appends.
    pub(super) is_journaled: bool,
    pub(super) outcome: SyncedRound<D>,
}

/// A round whose files are synced. It is durable once all earlier rounds are.
pub struct SyncedRound<D: Disk> {
    pub(super) disk: D,
    /// The files of the journal that it has written.
    pub(super) frames: Vec<UnsyncedFrame<D::File>>,
    /// What to write to `synced-ends` then.
    pub(super) ends: Vec<SlotWrite<D>>,
    pub(super) stored: Stored,
    pub(super) failure: Arc<OnceLock<LogDirFailure>>,
}

/// A round that was written, or the error of the disk.
pub type Written<D> = Result<WrittenRound<D>, LogDirFailure>;

/// A round that was synced, or the error of the disk.
pub type Synced<D> = Result<SyncedRound<D>, LogDirFailure>;

impl<D: Disk> WrittenRound<D> {
    /// Adds the round that was written next. Both are then synced together.
    pub fn join(&mut self, next: WrittenRound<D>) {
        self.segments.extend(next.segments);
        self.others.extend(next.others);
        self.dirs.extend(next.dirs);

        self.is_journaled &= next.is_journaled;
        self.outcome.join(next.outcome);
    }

    /// Makes the round durable, and returns its result. All earlier rounds must be durable.
    ///
    /// # Errors
    /// The disk failed. The log directory is not used any more.
    pub fn sync(self) -> Result<Stored, LogDirFailure> {
        self.sync_files()?.finish()
    }

    /// Syncs the files of the round. Other rounds may be synced at the same time.
    ///
    /// # Errors
    /// The disk failed. The log directory is not used any more.
    pub fn sync_files(self) -> Synced<D> {
        let WrittenRound { segments, others, dirs, outcome, .. } = self;
        outcome.check()?;

        let journal = outcome.frames.iter().map(|frame| frame.file.clone());
        let files: Vec<D::File> = journal.chain(segments.into_values()).chain(others).collect();
        let dirs: Vec<&str> = dirs.iter().map(String::as_str).collect();
        outcome.disk.sync(&files, &dirs).map_err(|error| outcome.fail(error))?;
        Ok(outcome)
    }
}

impl<D: Disk> SyncedRound<D> {
    /// Adds the round that was written next.
    pub(super) fn join(&mut self, next: SyncedRound<D>) {
        self.frames.extend(next.frames);
        self.ends.extend(next.ends);

        let mut failed = mem::replace(&mut self.stored, next.stored).failed;
        // One failure is reported for each log, as if this had been one round from the start.
        self.stored.failed.retain(|later| failed.iter().all(|failure| failure.log != later.log));
        self.stored.failed.append(&mut failed);
    }

    /// Lets its files of the journal take further frames. All earlier rounds must be synced.
    pub(super) fn release_frames(&mut self) {
        self.frames.drain(..).for_each(UnsyncedFrame::release);
    }

    /// Returns the result of the round. All earlier rounds must be finished.
    ///
    /// # Errors
    /// The disk failed, in this round or in any other. The log directory is not used any more.
    pub fn finish(mut self) -> Result<Stored, LogDirFailure> {
        self.check()?;
        self.release_frames();

        let ends = mem::take(&mut self.ends);
        synced_ends::write(&self.disk, ends).map_err(|error| self.fail(error))?;
        Ok(self.stored)
    }

    fn check(&self) -> Result<(), LogDirFailure> {
        self.failure.get().cloned().map_or(Ok(()), Err)
    }

    fn fail(&self, error: DiskError) -> LogDirFailure {
        self.failure.get_or_init(|| error.into()).clone()
    }
}
