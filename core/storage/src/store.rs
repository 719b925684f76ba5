//! The logs of one lane: `Store::run` executes a round of operations and makes them durable.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock, RwLock};

use quipu_protocol::ids::{LaneId, LeaderEpoch, LogId, Offset, WriteSequence};
use quipu_protocol::time::Timestamp;

use crate::append::{MAX_BATCHES, Pending};
use crate::compaction::cleaner::Cleaner;
use crate::crash_file;
use crate::disk::{Disk, DiskError, DiskErrorKind};
use crate::early_sync::Early;
use crate::election::ElectionFile;
use crate::error::StorageError;
use crate::file_cache::SegmentKey;
use crate::identity::FreshIdentity;
use crate::journal_frames::{AppendJournal, Write};
use crate::lanes::LaneLayout;
use crate::log_restart::Rebirth;
use crate::ops::{CleanedSegment, Crash, LogFailure, Recovered, StoreOp, Stored};
use crate::reader::Reader;
use crate::recover;
use crate::recovery_point::{ProducersKept, RecoveryPoint, Witness};
use crate::shared_state::{LogState, Shelf, View, read};
use crate::synced_ends::{self, SyncedEnds};

/// The options of a log directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreOptions {
    /// Whether a round is reported as done only after it was synced. Otherwise written records
    /// count as stored although a power loss may remove them, and only truncations, recovery points
    /// and the metadata log are synced.
    pub synced: bool,
    /// `index.interval.bytes` for logs that are found without a recovery point.
    pub index_interval_bytes: u32,
    /// The largest number of segment files that are kept open. Files in use by the current round
    /// and by current reads come on top.
    pub max_open_files: usize,
    /// The largest number of batches in one write to a log. Further batches are written separately
    /// in the same round.
    pub batches_at_once: usize,
    /// Memory for the indexes of segments that are read but not written, in bytes.
    pub index_cache_bytes: usize,
    /// The number of bytes by which a segment file with many small writes is extended in advance.
    /// Files are not extended if this is 0 or without `synced`.
    pub ahead_bytes: u64,
    /// The size of the append journal in bytes. There is none if this is 0 or without `synced`.
    pub journal_bytes: u64,
    /// The number of segments from which on a round of small appends is synced through the journal.
    pub journal_from_segments: usize,
    /// The number of appended bytes after which segments are synced in advance, without `synced`.
    pub early_bytes: usize,
    /// Whether to start without a usable recovery point. Every log is then read completely (see
    /// [`Store::open`]).
    pub rescan: bool,
    /// The partitions, as `--salvage` names them, whose logs are read completely and truncated at
    /// their first damage.
    pub salvage: Vec<String>,
}

impl Default for StoreOptions {
    fn default() -> Self {
        StoreOptions {
            synced: true,
            index_interval_bytes: 4096,
            max_open_files: 1024,
            batches_at_once: MAX_BATCHES,
            index_cache_bytes: 32 << 20,
            ahead_bytes: 64 << 10,
            journal_bytes: 32 << 20,
            journal_from_segments: 3,
            early_bytes: 4 << 20,
            rescan: false,
            salvage: Vec::new(),
        }
    }
}

/// A log directory, or the part of it that one lane writes.
pub struct Store<D: Disk> {
    pub(crate) id: LaneId,
    pub(crate) layout: LaneLayout,
    /// What each of several lanes has put into the recovery point. It is locked while that file is
    /// written.
    pub(crate) points: Arc<RwLock<BTreeMap<LaneId, RecoveryPoint>>>,
    pub(crate) shelf: Shelf<D>,
    pub(crate) options: StoreOptions,
    pub(crate) logs: BTreeMap<LogId, Lane>,
    /// The logs that are being copied anew, as they were before. Their copies are in `logs`.
    pub(crate) outdated: BTreeMap<LogId, OutdatedLog>,
    /// Logs for which the disk was full or no file could be opened. They stay here until they are
    /// truncated.
    pub(crate) full: BTreeSet<LogId>,
    /// The error of the disk, once it has failed. It stays set until the process ends.
    pub(crate) dead: Arc<OnceLock<String>>,
    pub(crate) round: Round<D>,
    /// Segments that were written but not synced: those in the append journal, and all if rounds
    /// are not synced.
    pub(crate) unsynced: BTreeMap<SegmentKey, Arc<str>>,
    pub(crate) unsynced_dirs: BTreeSet<String>,
    pub(crate) journal: AppendJournal<D::File>,
    /// The most bytes for each segment with which a round uses the journal.
    pub(crate) journaled_bytes: usize,
    pub(crate) early: Early,
    pub(crate) synced_ends: Arc<RwLock<SyncedEnds<D>>>,
    /// Files that are no longer needed once everything written so far is synced.
    pub(crate) superseded: Vec<String>,
    /// Files and directories that were renamed for removal and are not empty yet.
    pub(crate) reclaim: Vec<Reclaim>,
    /// Files and directories that were renamed and emptied. They stay until a new recovery point no
    /// longer names them.
    pub(crate) markers: Vec<Reclaim>,
    /// The segments that compaction has replaced since the last recovery point.
    pub(crate) replaced: Vec<Replaced>,
    /// Whether an earlier run may have lost records that it had reported as stored, and no orderly
    /// shutdown has followed.
    pub(crate) lost_tail: bool,
    /// The crash before this run, while the disk has no room for `last-crash`.
    pub(crate) unsaved_crash: Option<Crash>,
    /// The last number of a segment's state. The lane uses even numbers, and the cleaner odd ones.
    pub(crate) births: u64,
    /// The first number for files of compacted segments. The recovery point on disk names no such
    /// file.
    pub(crate) first_cleaned: u64,
    /// The number of the last removal of a log by this lane or an earlier run.
    pub(crate) removals: u64,
    /// The number of the last removal by any lane.
    pub(crate) last_removal: Arc<RwLock<u64>>,
    /// `None` if the directory was created by an older version, and the disk has been too full for
    /// this file since.
    pub(crate) election: Option<ElectionFile<D::File>>,
    pub(crate) space: (u64, u64),
}

/// The state of a log that only the lane needs.
pub(crate) struct Lane {
    pub(crate) state: Arc<RwLock<LogState>>,
    /// Whether the log has no files yet. Its directory and first segment file are created with the
    /// first batch.
    pub(crate) missing: bool,
    /// The length to which the file of the active segment was extended in advance, or a value up to
    /// the end of its batches if it was not extended.
    pub(crate) reach: u64,
    /// The last batch.
    pub(crate) last: Option<Witness>,
    /// The log end offset in the recovery point on disk.
    pub(crate) point_end: Offset,
    /// Whether anything was appended since the log was last tidied.
    pub(crate) written: bool,
    /// Whether the epoch file is out of date.
    pub(crate) epochs_changed: bool,
    pub(crate) producers: ProducersKept,
    /// The offsets of the existing producer snapshots.
    pub(crate) producer_files: Vec<Offset>,
    pub(crate) snapshot: Option<(Offset, LeaderEpoch)>,
    /// The recovery point's entry for a log that is offline. It is written again with each recovery
    /// point.
    pub(crate) damaged: Option<super::recovery_point::LogPoint>,
    /// The end of the metadata log when this log was created here.
    pub(crate) known_at: Option<(Offset, LeaderEpoch)>,
    /// Set while the log restarts, until the recovery point on disk names its new segment.
    pub(crate) rebirth: Option<Rebirth>,
    /// Set while a log that was truncated inside a gap lacks the empty batch that ends there: the
    /// new end, and the leader epoch of the gap.
    pub(crate) fills_to: Option<(Offset, LeaderEpoch)>,
}

/// A file or directory that was renamed for removal and still uses disk space.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reclaim {
    /// A segment file, and the directory that contains it.
    Segment { path: String, dir: String },
    /// The directory of a removed log.
    Directory(String),
}

/// A log that is out of use while it is copied anew.
pub(crate) struct OutdatedLog {
    /// The log as it was. Its state has the name that the directory gets back.
    pub(crate) lane: Lane,
    /// The number in the name of its directory.
    pub(crate) number: u64,
    /// Its compacted segments that are not in their places yet.
    pub(crate) replaced: Vec<Replaced>,
    /// Its trimmed segments that are not removed yet.
    pub(crate) trimmed: Vec<Reclaim>,
    /// True once the copy is complete: the next recovery point describes the copy.
    pub(crate) is_superseded: bool,
}

/// A segment that compaction has written and that is in use. Its file gets its final name after the
/// next recovery point.
pub(crate) struct Replaced {
    pub(crate) log: LogId,
    pub(crate) base: Offset,
    /// The number of the file.
    pub(crate) n: u64,
    /// The other segments that it has replaced, whose files are then removed.
    pub(crate) merged: Vec<Offset>,
}

/// The changes of a round so far, which must still be made durable.
pub(crate) struct Round<D: Disk> {
    pub(crate) pending: BTreeMap<LogId, Pending>,
    pub(crate) touched: BTreeMap<SegmentKey, (D::File, Arc<str>)>,
    /// The appends to these segments.
    pub(crate) writes: Vec<Write>,
    /// The logs whose ends may have moved.
    pub(crate) moved: Vec<LogId>,
    pub(crate) others: Vec<D::File>,
    pub(crate) dirs: BTreeSet<String>,
    pub(crate) failed: BTreeMap<LogId, LogFailure>,
    /// The segments that are below the start of their logs, and still have their files.
    pub(crate) trimmed: Vec<View>,
    /// Logs whose snapshot could not be written. They must not be trimmed, because their records
    /// are still needed.
    pub(crate) snapless: BTreeSet<LogId>,
    /// Whether a checkpoint could not write a recovery point.
    pub(crate) unkept: bool,
    /// Whether a removed file or directory was emptied.
    pub(crate) emptied: bool,
    /// The segments that compaction has written and that are in use now.
    pub(crate) replaced: Vec<(LogId, CleanedSegment)>,
}

impl<D: Disk> Round<D> {
    pub(crate) fn new() -> Round<D> {
        Round {
            pending: BTreeMap::new(),
            touched: BTreeMap::new(),
            writes: Vec::new(),
            moved: Vec::new(),
            others: Vec::new(),
            dirs: BTreeSet::new(),
            failed: BTreeMap::new(),
            trimmed: Vec::new(),
            snapless: BTreeSet::new(),
            unkept: false,
            emptied: false,
            replaced: Vec::new(),
        }
    }
}

/// The reason why an operation failed.
pub(crate) enum Trouble {
    /// One log is out of disk space, or offline. The other logs continue.
    Log(LogFailure),
    /// The disk failed. The log directory is not used any more.
    Dead(String),
}

impl From<DiskError> for Trouble {
    fn from(e: DiskError) -> Trouble {
        Trouble::Dead(e.message)
    }
}

impl<D: Disk> Store<D> {
    /// Opens the log directory and recovers its logs. A new directory is created.
    ///
    /// After an orderly shutdown, only file lengths are checked. Otherwise each log is read from
    /// its recovery point on and truncated at the first invalid batch. Damage below the recovery
    /// point is reported in [`damage`](super::ops::RecoveredLog::damage), and the files are left as
    /// they are. The result is durable: a crash during `open` or right after it leads to the same
    /// result.
    ///
    /// With `options.rescan`, a missing or damaged recovery point is ignored. Each log is then read
    /// completely. It is truncated at an invalid batch in its last segment, and taken offline if
    /// there is one in an earlier segment.
    ///
    /// # Errors
    /// The directory belongs to another broker or cluster, has another format, or has no usable
    /// recovery point, or the disk failed.
    pub fn open(
        disk: D,
        options: StoreOptions,
        fresh: &FreshIdentity,
        now: Timestamp,
    ) -> Result<(Store<D>, Recovered), StorageError> {
        recover::open(disk, options, fresh, now)
    }

    /// Returns a reader that can be used by any thread.
    pub fn reader(&self) -> Reader<D> {
        Reader::new(self.shelf.clone())
    }

    /// Returns the cleaner, which works beside the lane. There may be only one.
    pub fn cleaner(&self) -> Cleaner<D> {
        Cleaner::new(self.shelf.clone(), self.first_cleaned)
    }

    /// Executes the operations in order, makes them durable, and empties `round`.
    ///
    /// # Errors
    /// The disk failed, now or in an earlier call. The log directory is not used any more, and none
    /// of this round's operations count.
    pub fn run(&mut self, round: &mut Vec<(WriteSequence, StoreOp)>) -> Result<Stored, String> {
        let Some(done) = round.last().map(|(mark, _)| *mark) else {
            return Ok(self.stored(WriteSequence(0)));
        };
        self.attempt(round, |store, round| {
            store.run_ops(round)?;
            let done = store.finish();
            store.settle(done)
        })?;
        Ok(self.stored(done))
    }

    /// Does some work, unless the disk has failed before. If it fails now, remembers that.
    pub(crate) fn attempt(
        &mut self,
        round: &mut Vec<(WriteSequence, StoreOp)>,
        work: impl FnOnce(&mut Self, &mut Vec<(WriteSequence, StoreOp)>) -> Result<(), String>,
    ) -> Result<(), String> {
        let result = match self.dead.get() {
            Some(why) => Err(why.clone()),
            None => work(self, round),
        };
        round.clear();
        match result {
            Ok(()) => {
                if let Ok(space) = self.shelf.disk.space() {
                    self.space = space;
                }
                Ok(())
            }
            Err(why) => {
                self.round = Round::new();
                Err(self.dead.get_or_init(|| why).clone())
            }
        }
    }

    /// Records a failure that concerns one log, and returns one that concerns the whole directory.
    pub(crate) fn settle(&mut self, done: Result<(), Trouble>) -> Result<(), String> {
        match done {
            Ok(()) => Ok(()),
            Err(Trouble::Log(failure)) => {
                self.round.failed.entry(failure.log).or_insert(failure);
                Ok(())
            }
            Err(Trouble::Dead(why)) => Err(why),
        }
    }

    fn finish(&mut self) -> Result<(), Trouble> {
        self.flush_all()?;
        self.remove_trimmed()?;
        self.sync_round()?;

        let ends = self.advance_synced_ends()?;
        synced_ends::write(&self.shelf.disk, ends)?;
        self.reclaim_some()?;

        Ok(crash_file::keep(&self.shelf.disk, &mut self.unsaved_crash)?)
    }

    pub(crate) fn stored(&mut self, done: WriteSequence) -> Stored {
        let round = std::mem::take(&mut self.round);
        let failed = round.failed.into_values().collect();
        let kept = !round.unkept;
        // A file that cannot be emptied now is tried again in later rounds.
        let more = round.emptied && !self.reclaim.is_empty();
        let replaced = round.replaced;
        Stored {
            done,
            failed,
            kept,
            more,
            replaced,
            free_bytes: self.space.0,
            total_bytes: self.space.1,
        }
    }

    /// Returns the log of an operation. The machine sends operations only for existing logs, so a
    /// missing log is a bug.
    pub(crate) fn lane(&mut self, log: LogId) -> &mut Lane {
        self.logs
            .get_mut(&log)
            .unwrap_or_else(|| panic!("an operation for the log {log:?}, which does not exist"))
    }

    /// Returns an error if a log is out of disk space or offline and must not be changed.
    pub(crate) fn check_usable(&mut self, log: LogId) -> Result<(), Trouble> {
        let lane = self.lane(log);
        let offline = read(&lane.state).offline.clone();
        let (full, message) = match offline {
            Some(why) => (false, why),
            None if lane.rebirth.is_some() || self.full.contains(&log) => {
                // Later operations that are already on their way must be refused, too.
                self.full.insert(log);
                (true, format!("there was no room; {log:?} takes no appends until it is truncated"))
            }
            None => return Ok(()),
        };
        Err(Trouble::Log(LogFailure { log, full, message }))
    }

    /// Marks a log as refusing appends because disk space or file descriptors ran out.
    pub(crate) fn full(&mut self, log: LogId, e: &DiskError) -> Trouble {
        self.full.insert(log);
        let message = match e.kind {
            DiskErrorKind::Full => format!("the disk is full: {e}"),
            _ => e.to_string(),
        };
        Trouble::Log(LogFailure { log, full: true, message })
    }

    /// Returns a number that no state of a segment has had yet.
    pub(crate) fn next_birth(&mut self) -> u64 {
        self.births += 2;
        self.births
    }
}

impl<D: Disk> Default for Round<D> {
    fn default() -> Self {
        Round::new()
    }
}
