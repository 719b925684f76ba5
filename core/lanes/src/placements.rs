//! The directory of each log on a broker that has several, and how much of that is on disk.
//!
//! Nothing counts as flushed in a new log until its placement is stored. Otherwise a start without
//! that log's disk would take the log for empty, and create it again on another one.
//!
//! Placements are stored beside the metadata and not in it, because a broker must know the logs of
//! a missing disk before it reaches a controller.

use std::collections::BTreeMap;

use quipu_protocol::ids::{LogDirId, LogId};
use quipu_protocol::time::Instant;
use quipu_storage::lanes::METADATA_DIR;
use quipu_storage::placement::{Placement, PlacementChanges};

use crate::lane::Append;

/// The delay before a write that found the disk full is retried, in milliseconds.
const RETRY_MS: i64 = 1_000;

/// The placements of all logs. A broker with one directory has none.
#[derive(Debug)]
pub struct Placements {
    all: BTreeMap<LogId, Placement>,
    /// The number of logs in each directory.
    counts: Vec<usize>,
    /// The changes that were not sent to the disk yet.
    unsent: PlacementChanges,
    /// The changes that are being written. There is one such write at a time.
    writing: Option<PlacementChanges>,
    /// Set from a write that has found the disk full until one succeeds: the time of the next try.
    retry_at: Option<Instant>,
    /// The logs without a stored placement, each with its last completed append.
    new: BTreeMap<LogId, Option<Append>>,
}

impl Placements {
    /// Creates the placements for so many directories.
    pub fn new(dirs: u32) -> Placements {
        Placements {
            all: BTreeMap::new(),
            counts: vec![0; dirs as usize],
            unsent: PlacementChanges::default(),
            writing: None,
            retry_at: None,
            new: BTreeMap::new(),
        }
    }

    /// Adds the placements that a start has found.
    pub fn found(
        &mut self,
        stored: BTreeMap<LogId, Placement>,
        unplaced: BTreeMap<LogId, LogDirId>,
    ) {
        stored.values().for_each(|placement| self.counts[placement.dir.0 as usize] += 1);
        self.all = stored;

        unplaced.into_iter().for_each(|(log, dir)| self.add(log, dir));
    }

    /// Returns the directory of a log.
    #[inline]
    pub fn dir_of(&self, log: LogId) -> LogDirId {
        self.get(log).map_or(METADATA_DIR, |placement| placement.dir)
    }

    /// Returns the placement of a log, if it has one.
    #[inline]
    pub fn get(&self, log: LogId) -> Option<Placement> {
        self.all.get(&log).copied()
    }

    /// Returns all placements, in order.
    pub fn iter(&self) -> impl Iterator<Item = (LogId, Placement)> {
        self.all.iter().map(|(log, placement)| (*log, *placement))
    }

    /// Returns the number of logs in a directory.
    pub fn count(&self, dir: LogDirId) -> usize {
        self.counts[dir.0 as usize]
    }

    /// Places a new log.
    pub fn add(&mut self, log: LogId, dir: LogDirId) {
        self.set(log, Placement::at(dir));
        self.new.insert(log, None);
    }

    /// Changes the placement of a log.
    pub fn set(&mut self, log: LogId, placement: Placement) {
        if let Some(before) = self.all.insert(log, placement) {
            self.counts[before.dir.0 as usize] -= 1;
        }

        self.counts[placement.dir.0 as usize] += 1;
        self.unsent.logs.insert(log, Some(placement));
    }

    /// Forgets a removed log. Returns where it was.
    pub fn remove(&mut self, log: LogId) -> Option<Placement> {
        let before = self.all.remove(&log)?;

        self.counts[before.dir.0 as usize] -= 1;
        self.unsent.logs.insert(log, None);
        self.new.remove(&log);
        Some(before)
    }

    /// Notes that a directory takes no more checkpoints.
    pub fn dir_failed(&mut self, dir: LogDirId) {
        self.unsent.failed.push(dir);
    }

    pub(crate) fn has_unstored_failure(&self) -> bool {
        self.unstored().any(|changes| !changes.failed.is_empty())
    }

    /// Returns whether the current placement of a log is on disk.
    pub fn is_stored(&self, log: LogId) -> bool {
        self.unstored().all(|changes| !changes.logs.contains_key(&log))
    }

    /// Returns whether no write is under way or will be retried.
    pub fn is_idle(&self) -> bool {
        self.writing.is_none() && self.retry_at.is_none()
    }

    fn unstored(&self) -> impl Iterator<Item = &PlacementChanges> {
        self.writing.iter().chain([&self.unsent])
    }

    /// Keeps a completed append if its log has no stored placement. Returns whether it does.
    #[inline]
    pub fn holds_back(&mut self, append: Append) -> bool {
        self.new.get_mut(&append.log).map(|held| *held = Some(append)).is_some()
    }

    /// Drops the append that is held back for a log.
    pub(crate) fn forget_append(&mut self, log: LogId) {
        self.new.entry(log).and_modify(|held| *held = None);
    }

    /// Takes the changes to write, if it is time for that.
    #[inline]
    pub fn begin_write(&mut self, now: Instant) -> Option<PlacementChanges> {
        let has_changes = !self.unsent.logs.is_empty() || !self.unsent.failed.is_empty();
        if !has_changes || self.writing.is_some() || self.retry_at.is_some_and(|at| now < at) {
            return None;
        }

        Some(self.writing.insert(std::mem::take(&mut self.unsent)).clone())
    }

    /// Ends a write. Returns the appends that count from now on.
    pub fn written(&mut self) -> Vec<Append> {
        self.retry_at = None;

        let written = self.writing.take().unwrap_or_default().logs.into_keys();
        let current = written.filter(|log| !self.unsent.logs.contains_key(log));
        current.filter_map(|log| self.new.remove(&log)?).collect()
    }

    /// Ends a write that has found the disk full. Returns whether the one before had succeeded.
    pub fn write_failed(&mut self, now: Instant) -> bool {
        let PlacementChanges { logs, failed } = self.writing.take().unwrap_or_default();
        for (log, placement) in logs {
            self.unsent.logs.entry(log).or_insert(placement);
        }
        self.unsent.failed.extend(failed);

        self.retry_at.replace(now.after_ms(RETRY_MS)).is_none()
    }

    /// Returns when a write is retried.
    pub fn next(&self) -> Option<Instant> {
        self.retry_at.filter(|_| self.writing.is_none())
    }
}
