//! The writer of the logs of one lane, and the parts that it consists of.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock, RwLock};

use quipu_protocol::ids::{LaneId, LogId};

use crate::compaction::cleaner::Cleaner;
use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::error::{LogDirFailure, StoreError};
use crate::files::election::ElectionFile;
use crate::files::journal_run::JournalRun;
use crate::files::placements::PlacementFile;
use crate::files::state_files::StateFiles;
use crate::files::synced_ends::SyncedEnds;
use crate::lanes::FIRST_LANE;
use crate::writer::shared_point::SharedPoint;

use crate::locks::{read, write};
use crate::ops::{Crash, LogFailure};
use crate::reader::batches::Reader;
use crate::segment::shared_logs::SharedLogs;
use crate::writer::append_journal::{AppendJournal, RoundKind};
use crate::writer::log_writer::{LogWriter, writer_of};
use crate::writer::outdated_log::OutdatedLog;
use crate::writer::pending_deletions::PendingDeletions;
use crate::writer::replacements::Replacements;
use crate::writer::round::Round;
use crate::writer::unsynced_segments::UnsyncedSegments;

pub use crate::options::StoreOptions;

/// A log directory, or the part of it that one lane writes.
pub struct Store<D: Disk> {
    pub(crate) id: LaneId,
    /// Whether this is the first lane of its directory, which writes the files that concern all logs.
    pub(crate) is_first: bool,
    pub(crate) point: SharedPoint,
    pub(crate) shared: SharedLogs<D>,
    pub(crate) options: StoreOptions,
    pub(crate) logs: BTreeMap<LogId, LogWriter>,
    /// The logs that are being copied anew, as they were before. Their copies are in `logs`.
    pub(crate) outdated: BTreeMap<LogId, OutdatedLog>,
    /// Logs for which the disk was full or no file could be opened. They stay here until they are
    /// truncated.
    pub(crate) full: BTreeSet<LogId>,
    /// Logs whose last segment has only deleted records. The next checkpoint removes it.
    pub(crate) emptied: BTreeSet<LogId>,
    /// The error of the disk, once it has failed. It stays set until the process ends.
    pub(crate) failure: Arc<OnceLock<LogDirFailure>>,
    pub(crate) round: Round<D>,
    /// Segments that were written but not synced: those in the append journal, and all if rounds
    /// are not synced.
    pub(crate) unsynced: UnsyncedSegments,
    pub(crate) journal: AppendJournal<D::File>,
    pub(crate) last_round: RoundKind,
    pub(crate) synced_ends: Arc<RwLock<SyncedEnds<D>>>,
    pub(crate) deletions: PendingDeletions,
    pub(crate) replacements: Replacements,
    /// Whether an earlier run may have lost records that it had reported as stored, and no orderly
    /// shutdown has followed.
    pub(crate) lost_tail: bool,
    /// Whether the directory is a copy that has not been compared. Only its first lane knows that.
    pub(crate) is_copy: bool,
    /// The crash before this run, while the disk has no room for `last-crash`.
    pub(crate) unsaved_crash: Option<Crash>,
    pub(crate) state_files: StateFiles,
    /// The last generation of a segment. The lane uses even numbers, and the cleaner odd ones.
    pub(crate) last_generation: u64,
    /// The first number for files of compacted segments. The recovery point on disk names no such
    /// file.
    pub(crate) first_cleaned: u64,
    /// The file `log-dirs`, in the metadata's lane of a broker with several directories.
    pub(crate) placements: Option<PlacementFile>,
    /// `None` until the first vote if the file was missing, and in a lane without the metadata.
    pub(crate) election: Option<ElectionFile<D::File>>,
    /// The free and the total bytes of the volume.
    pub(crate) space: (u64, u64),
}

/// Whether more writes follow a checkpoint.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RunState {
    Running,
    Stopping,
}

impl<D: Disk> Store<D> {
    /// Creates a store without logs.
    pub(crate) fn new(shared: SharedLogs<D>, options: StoreOptions) -> Store<D> {
        Store {
            id: FIRST_LANE,
            is_first: true,
            point: SharedPoint::new(0),
            synced_ends: Arc::new(RwLock::new(SyncedEnds::empty(shared.disk.clone()))),
            shared,
            options,
            logs: BTreeMap::new(),
            outdated: BTreeMap::new(),
            full: BTreeSet::new(),
            emptied: BTreeSet::new(),
            failure: Arc::default(),
            round: Round::new(),
            unsynced: UnsyncedSegments::default(),
            journal: AppendJournal::new(0, JournalRun::default()),
            last_round: RoundKind::Other,
            deletions: PendingDeletions::default(),
            replacements: Replacements::default(),
            lost_tail: false,
            is_copy: false,
            unsaved_crash: None,
            state_files: StateFiles::default(),
            last_generation: 0,
            first_cleaned: 1,
            placements: None,
            election: None,
            space: (0, 0),
        }
    }

    /// Returns a reader that can be used by any thread.
    pub fn reader(&self) -> Reader<D> {
        Reader::new(self.shared.clone())
    }

    /// Returns the cleaner, which works beside the lane. There may be only one.
    pub fn cleaner(&self) -> Cleaner<D> {
        Cleaner::new(self.shared.clone(), self.first_cleaned)
    }

    /// Returns the writer of a log, which must exist.
    pub(crate) fn writer(&mut self, log: LogId) -> &mut LogWriter {
        writer_of(&mut self.logs, log)
    }

    /// Returns an error if a log is out of disk space or offline and must not be changed.
    pub(crate) fn check_usable(&mut self, log: LogId) -> Result<(), StoreError> {
        let writer = self.writer(log);
        let offline = read(&writer.state).offline.clone();
        let (full, message) = match offline {
            Some(why) => (false, why),
            None if writer.pending_reset.is_some() || self.full.contains(&log) => {
                // Later operations that are already on their way must be refused, too.
                self.full.insert(log);
                (true, format!("there was no room; {log:?} takes no appends until it is truncated"))
            }
            None => return Ok(()),
        };

        Err(StoreError::Log(LogFailure { log, full, message }))
    }

    /// Returns the result of a disk operation. If disk space or file descriptors ran out, the error
    /// concerns this log only.
    pub(crate) fn or_full<T>(
        &mut self,
        log: LogId,
        result: DiskResult<T>,
    ) -> Result<T, StoreError> {
        result.map_err(|e| match e.kind {
            DiskErrorKind::Full => self.out_of_space(log, format!("the disk is full: {e}")),
            DiskErrorKind::TooManyOpen => self.out_of_space(log, e.message),
            DiskErrorKind::NotFound | DiskErrorKind::Io => e.into(),
        })
    }

    /// Makes a log refuse appends until it is truncated. Returns the error to report.
    pub(crate) fn out_of_space(&mut self, log: LogId, message: impl Into<String>) -> StoreError {
        self.full.insert(log);
        StoreError::Log(LogFailure { log, full: true, message: message.into() })
    }

    /// Notes that this round sets records aside under a name in the root.
    pub(crate) fn note_kept(&mut self, place: &str) {
        self.shared.note_kept(place);
        self.round.lists_kept = true;
    }

    /// Takes a log offline after damage was found.
    pub(crate) fn take_offline(&mut self, log: LogId, why: String) -> StoreError {
        write(&self.writer(log).state).offline = Some(why.clone());
        StoreError::Log(LogFailure { log, full: false, message: why })
    }

    /// Returns a generation that no segment has had yet.
    pub(crate) fn next_generation(&mut self) -> u64 {
        self.last_generation += 2;
        self.last_generation
    }
}
