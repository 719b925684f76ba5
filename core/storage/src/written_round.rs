//! Rounds of appends that are written, but not synced yet. The lane writes the next ones while
//! another thread syncs these.
//!
//! Only appends overlap with a sync. Every other operation relies on all earlier ones being
//! durable, so [`Store::run`] must not be called while a written round is not synced.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::{Arc, OnceLock};

use quipu_protocol::ids::WriteSequence;

use crate::disk::Disk;
use crate::file_cache::SegmentKey;
use crate::ops::{StoreOp, Stored};
use crate::store::{Round, Store};
use crate::synced_ends::{self, SlotWrite};

/// Appends that are written and not synced, with their result.
pub struct WrittenRound<D: Disk> {
    disk: D,
    files: BTreeMap<SegmentKey, D::File>,
    others: Vec<D::File>,
    dirs: BTreeSet<String>,
    /// What to write to `synced-ends` after the sync.
    ends: Vec<SlotWrite<D>>,
    stored: Stored,
    dead: Arc<OnceLock<String>>,
}

/// A round that was written, or the error of the disk.
pub type Written<D> = Result<WrittenRound<D>, String>;

/// Adds the next round to those that wait for their sync. After an error, no later round counts.
pub fn joined<D: Disk>(waiting: Option<Written<D>>, next: Written<D>) -> Written<D> {
    let Some(waiting) = waiting else { return next };
    let mut first = waiting?;
    let next = next?;
    first.join(next);
    Ok(first)
}

impl<D: Disk> Store<D> {
    /// Returns how many of these operations, from the first one on, can be written while earlier
    /// ones are synced.
    pub fn overlapping(&self, round: &[(WriteSequence, StoreOp)]) -> usize {
        // Without syncs there is nothing to overlap with.
        let appends =
            round.iter().take_while(|(_, op)| matches!(op, StoreOp::Append { .. })).count();
        if self.options.synced { appends } else { 0 }
    }

    /// Writes a round of appends, and empties `round`. Nothing of it is durable before the result
    /// was synced. The results must be synced in order.
    ///
    /// # Errors
    /// The disk failed, now or in an earlier call. The log directory is not used any more.
    pub fn write(&mut self, round: &mut Vec<(WriteSequence, StoreOp)>) -> Written<D> {
        assert_eq!(self.overlapping(round), round.len(), "only appends overlap with a sync");
        let done = round.last().expect("a round has an operation").0;
        let mut ends = Vec::new();

        self.attempt(round, |store, round| {
            store.run_ops(round)?;
            let written = store.flush_all();
            store.settle(written)?;

            ends = store.advance_synced_ends().map_err(|error| error.message)?;
            Ok(())
        })?;

        let Round { touched, others, dirs, .. } = &mut self.round;
        let files = mem::take(touched).into_iter().map(|(key, (file, _))| (key, file)).collect();
        let others = mem::take(others);
        let dirs = mem::take(dirs);
        let disk = self.shelf.disk.clone();
        let dead = Arc::clone(&self.dead);
        Ok(WrittenRound { disk, files, others, dirs, ends, stored: self.stored(done), dead })
    }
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
    pub fn sync(self) -> Result<Stored, String> {
        if let Some(why) = self.dead.get() {
            return Err(why.clone());
        }
        let files: Vec<D::File> = self.files.into_values().chain(self.others).collect();
        let dirs: Vec<&str> = self.dirs.iter().map(String::as_str).collect();
        match self.disk.sync(&files, &dirs).and_then(|()| synced_ends::write(&self.disk, self.ends))
        {
            Ok(()) => Ok(self.stored),
            Err(e) => Err(self.dead.get_or_init(|| e.message).clone()),
        }
    }
}
