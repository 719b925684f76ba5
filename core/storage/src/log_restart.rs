//! Restarting a log at another offset: its old contents are removed, and it is empty there before
//! anything is appended.
//!
//! The recovery point decides which log exists. A restart has three steps:
//! - Write a recovery point that names no segment of the log, only the offset where it restarts.
//!   From then on none of its files count.
//! - Remove the old files and create the new first segment, durably.
//! - Write a recovery point that names the new segment.
//!
//! If a broker starts and finds a recovery point without segments, it repeats the last two steps.
//! Old records therefore cannot reappear, whichever directory entries a power loss has left. The
//! log takes no appends before the last step is done, because such a start would remove them. Logs
//! whose restarts follow each other in a round take each step together.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_protocol::producer_state::ProducerTable;

use crate::disk::{Disk, DiskResult};
use crate::error::StorageError;
use crate::names::{self, FileKind, Named};
use crate::ops::{EpochStart, LogFailure, RecoveredLog};
use crate::recover_log::{Files, Found, admit, newest_snapshot, offline};
use crate::recovery_point::{CompactionPoint, LogPoint, ProducersKept};
use crate::scan::Scanned;
use crate::shared_state::{LogState, Segment, View, read, write};
use crate::store::{Lane, Reclaim, Store, Trouble};

/// The progress of a restart. The log takes no appends until the restart is done.
#[derive(Clone, Debug)]
pub(crate) enum Rebirth {
    /// Every recovery point from now on names no file of the log. The old files may still be there.
    Due(Beginning),
    /// The new segment file is durable and the old files are removed. The recovery point on disk
    /// does not name the new segment yet.
    Made,
}

/// The offset and leader epoch at which a log restarts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Beginning {
    pub(crate) at: Offset,
    /// The leader epoch of the records before the new start, if known.
    pub(crate) epoch: Option<LeaderEpoch>,
}

impl Beginning {
    fn epochs(self) -> Vec<EpochStart> {
        self.epoch.map(|epoch| EpochStart { epoch, start: self.at }).into_iter().collect()
    }
}

impl<D: Disk> Store<D> {
    /// Restarts logs, all with the same syncs and recovery points. A log that fails is noted in the
    /// round.
    pub(crate) fn restart_all(&mut self, logs: BTreeMap<LogId, Beginning>) -> Result<(), Trouble> {
        // Failures of the old logs in this round do not concern the new logs, whose operations
        // follow.
        self.round.failed.retain(|log, _| !logs.contains_key(log));
        self.begin_anew(logs)
    }

    fn begin_anew(&mut self, mut logs: BTreeMap<LogId, Beginning>) -> Result<(), Trouble> {
        self.keep_if(&mut logs, |store, log, _| {
            let offline = read(&store.lane(log).state).offline.clone();
            offline.map_or(Ok(()), |why| Err(store.take_offline(log, why)))
        })?;
        if logs.is_empty() {
            return Ok(());
        }

        // Pending batches would be removed at once, so they are not written.
        self.round.pending.retain(|log, _| !logs.contains_key(log));
        // Everything is synced as one state, these logs included: an old log is valid until the
        // recovery point changes.
        self.sync_everything()?;
        for (log, new) in &logs {
            self.lane(*log).rebirth = Some(Rebirth::Due(*new));
        }

        // The recovery point does not contain a log without files yet.
        let has_files = logs.keys().any(|log| !self.lane(*log).missing);
        if has_files && !self.save_point(false)? {
            self.keep_if(&mut logs, |store, log, _| {
                if store.lane(log).missing { Ok(()) } else { Err(store.no_room(log)) }
            })?;
        }

        self.keep_if(&mut logs, |store, log, new| {
            store.empty_at(log, new);
            store.replace_files(log)
        })?;
        self.sync_other_files()?;
        for log in logs.keys() {
            let lane = self.lane(*log);
            (lane.missing, lane.rebirth) = (false, Some(Rebirth::Made));
        }

        if !logs.is_empty() && !self.save_point(false)? {
            self.keep_if(&mut logs, |store, log, _| Err(store.no_room(log)))?;
        }
        Ok(())
    }

    /// Does a step of the restart for each log. Those for which it fails are noted in the round,
    /// and left out from now on.
    fn keep_if(
        &mut self,
        logs: &mut BTreeMap<LogId, Beginning>,
        step: impl Fn(&mut Self, LogId, Beginning) -> Result<(), Trouble>,
    ) -> Result<(), Trouble> {
        for (log, new) in logs.clone() {
            let done = step(self, log, new);
            if done.is_err() {
                logs.remove(&log);
            }
            self.settle(done).map_err(Trouble::Dead)?;
        }
        Ok(())
    }

    /// Continues a restart that failed because the disk was full. `to` is the offset of the
    /// restart; the truncation also shows that no append is on its way.
    pub(crate) fn restart_again(
        &mut self,
        log: LogId,
        rebirth: Rebirth,
        to: Offset,
    ) -> Result<(), Trouble> {
        match rebirth {
            Rebirth::Due(new) => {
                assert!(to == new.at, "{log:?} is cut to {to}, it begins anew at {}", new.at);
                self.begin_anew([(log, new)].into())
            }
            Rebirth::Made => {
                let end = read(&self.lane(log).state).end;
                assert!(to == end, "{log:?} is cut to {to}, it begins anew at {end}");
                self.sync_everything()?;
                self.full.remove(&log);
                if self.save_point(false)? { Ok(()) } else { Err(self.no_room(log)) }
            }
        }
    }

    fn no_room(&mut self, log: LogId) -> Trouble {
        self.full.insert(log);
        let message =
            "the disk is too full to begin the log anew: there is no room for a new recovery point";
        Trouble::Log(LogFailure { log, full: true, message: message.into() })
    }

    /// Shows readers the new log before the old files are removed.
    fn empty_at(&mut self, log: LogId, new: Beginning) {
        let birth = self.next_birth();
        self.full.remove(&log);
        let lane = self.lane(log);
        let (dir, gone) = {
            let mut state = write(&lane.state);
            let gone: Vec<View> = (0..state.segments.len()).map(|i| state.view(log, i)).collect();
            (state.start, state.end) = (new.at, new.at);
            state.segments = vec![Segment::empty(new.at, birth)];
            state.epochs = new.epochs();
            state.aborted.clear();
            state.moving.clear();
            state.compacted_to = Offset(0);
            (state.dir.to_string(), gone)
        };
        (lane.written, lane.epochs_changed, lane.reach) = (false, true, 0);
        (lane.last, lane.producers, lane.fills_to) = (None, ProducersKept::default(), None);
        lane.producer_files.clear();
        for old in gone {
            self.shelf.files.forget(&old.key);
            self.shelf.indexes.forget(&old.key);
        }
        self.replaced.retain(|replaced| replaced.log != log);
        let of_it = |item: &Reclaim| matches!(item, Reclaim::Segment { dir: d, .. } if *d == dir);
        self.reclaim.retain(|item| !of_it(item));
        self.markers.retain(|item| !of_it(item));
    }

    /// Removes the old files and creates the new segment. The caller syncs what is left of that.
    fn replace_files(&mut self, log: LogId) -> Result<(), Trouble> {
        let view = read(&self.lane(log).state).view(log, 0);
        let disk = self.shelf.disk.clone();
        let made = if self.lane(log).missing { disk.create_dir(&view.dir) } else { Ok(()) };
        let made = made.and_then(|()| sweep(&disk, &view.dir, view.span.base));
        let file = self.or_full(log, made)?;

        self.shelf.files.put(view.key, file.clone(), 1);
        self.round.others.push(file);
        self.round.dirs.extend([String::new(), view.dir.to_string()]);

        if self.holds_many_files() {
            self.sync_other_files()?;
        }
        Ok(())
    }
}

/// Removes all files of a log but its snapshots, and creates the file of its first segment. The
/// caller syncs the file and the directory.
fn sweep<D: Disk>(disk: &D, dir: &str, base: Offset) -> DiskResult<D::File> {
    for (name, _) in disk.list(dir)?.into_iter().filter(|(_, bytes)| bytes.is_some()) {
        if matches!(
            names::parse(&name),
            Some(Named::File(..) | Named::Cleaned(..) | Named::Epochs | Named::Tmp)
        ) {
            disk.remove(&format!("{dir}/{name}"))?;
        }
    }
    disk.create(&names::file(dir, base, FileKind::Log))
}

/// Returns the recovery point of a log that restarts: it names no segments.
pub(crate) fn bare_point(log: LogId, lane: &Lane, new: Beginning) -> LogPoint {
    let state = read(&lane.state);
    LogPoint {
        log,
        dir: state.dir.to_string(),
        start: new.at,
        end: new.at,
        interval: state.interval,
        segments: Vec::new(),
        witness: None,
        epochs: new.epochs(),
        producers: ProducersKept::default(),
        snapshot: lane.snapshot,
        aborted: BTreeSet::new(),
        compaction: CompactionPoint::default(),
    }
}

/// Returns true if the recovery point says that none of the log's files count.
pub(crate) fn is_bare(point: &LogPoint) -> bool {
    point.segments.is_empty()
}

/// Returns the recovery result of a log that restarts.
fn empty(
    log: LogId,
    state: &LogState,
    snapshot: Option<(Offset, LeaderEpoch, Bytes)>,
) -> RecoveredLog {
    RecoveredLog {
        log,
        start: state.start,
        end: state.end,
        segments: state.segments.iter().map(|s| s.span).collect(),
        written: BTreeMap::new(),
        epochs: state.epochs.clone(),
        producers: ProducerTable::default(),
        snapshot,
        compacted_to: Offset(0),
        damage: None,
        truncated: None,
        known_at: None,
    }
}

/// Recovers a log whose restart was not finished. Its files are either old or empty.
pub(crate) fn redo<D: Disk>(
    store: &mut Store<D>,
    found: Found,
    point: &LogPoint,
    (dir, files): (&str, &Files),
    leftovers: &mut Vec<String>,
) -> Result<RecoveredLog, StorageError> {
    let snapshot = match newest_snapshot(&store.shelf.disk, dir, files, Some(point), leftovers)? {
        Ok(snapshot) => snapshot,
        Err(why) => return Ok(offline(store, found, why)),
    };
    let new = Beginning { at: point.end, epoch: point.epochs.last().map(|e| e.epoch) };
    let rebirth = match sweep(&store.shelf.disk, dir, new.at) {
        Ok(file) => {
            store.shelf.disk.sync(&[file], &["", dir])?;
            Rebirth::Made
        }
        // A full disk must not keep a broker from starting. The first append tries again.
        Err(e) if e.is_shortage() => Rebirth::Due(new),
        Err(e) => return Err(e.into()),
    };
    let birth = store.next_birth();
    let empty_log = LogState::empty(dir, new.at, point.interval, birth);
    let state = LogState { epochs: new.epochs(), compacted: files.compacted, ..empty_log };
    let recovered = empty(found.log, &state, snapshot);
    store.shelf.put(found.log, state);
    let nothing = Scanned::empty(new.at);
    let kept = recovered.snapshot.as_ref().map(|s| (s.0, s.1));
    admit(store, found.log, &nothing, (ProducersKept::default(), Vec::new()), kept);
    let lane = store.lane(found.log);
    (lane.rebirth, lane.epochs_changed) = (Some(rebirth), true);
    Ok(recovered)
}
