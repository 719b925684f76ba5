//! Syncing a round of writes, and moving the recovery point.

use std::sync::Arc;

use bytes::Bytes;
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_protocol::producer_state::ProducerTable;

use crate::checksummed_file;
use crate::crash_file;
use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::file_cache::SegmentKey;
use crate::lanes::RECORDS_LANE;
use crate::log_restart::{Rebirth, bare_point};
use crate::names::{self, FileKind};
use crate::ops::SyncedEnd;
use crate::producer_file;
use crate::recovery_point::{self, CompactionPoint, Ending, LogPoint, RecoveryPoint, SegmentPoint};
use crate::shared_state::{read, write};
use crate::store::{Lane, Reclaim, Store, Trouble};
use crate::synced_ends::SlotWrite;
use crate::unreadable_records;

/// The number of removed files that a round empties at most. Freeing a large file can take the file
/// system many milliseconds.
const RECLAIMED_A_ROUND: usize = 8;
/// The version of the frame around snapshots.
pub(crate) const KEPT_VERSION: u32 = 1;
/// The number of producer snapshots kept for each log: the newest, and the previous one in case the
/// newest is torn.
const PRODUCER_FILES: usize = 2;

/// A segment that a round has written to, with its file and directory.
type Touched<D> = (SegmentKey, <D as Disk>::File, Arc<str>);

impl<D: Disk> Store<D> {
    /// Syncs the files that this round has written and the directories that it has changed, all at
    /// once. A new segment's directory entry is then synced at the same time as its contents, and
    /// neither counts without the other.
    pub(crate) fn sync_round(&mut self) -> Result<(), Trouble> {
        if self.journal_round()? { Ok(()) } else { self.sync_files() }
    }

    /// Syncs them without the append journal.
    fn sync_files(&mut self) -> Result<(), Trouble> {
        self.round.writes.clear();
        let touched = std::mem::take(&mut self.round.touched);
        let touched = touched.into_iter().map(|(key, (file, dir))| (key, file, dir)).collect();
        if !self.options.synced {
            return self.sync_metadata(touched);
        }
        self.sync_with_names(touched)?;
        self.drop_superseded()
    }

    /// Syncs what a round has written to the metadata log, and leaves the other logs for later. The
    /// leader of the quorum relies on stored records as it does on votes: if one broker lost them
    /// in a power loss, others could lose committed records.
    fn sync_metadata(&mut self, touched: Vec<Touched<D>>) -> Result<(), Trouble> {
        let (metadata, rest): (Vec<_>, Vec<_>) =
            touched.into_iter().partition(|(key, ..)| key.log == LogId::METADATA);
        self.unsynced.extend(rest.into_iter().map(|(key, _, dir)| (key, dir)));
        let its_dir = self.logs.get(&LogId::METADATA).map(|lane| read(&lane.state).dir.to_string());
        if metadata.is_empty() && its_dir.is_none_or(|dir| !self.round.dirs.contains(&dir)) {
            self.unsynced_dirs.extend(std::mem::take(&mut self.round.dirs));
            return Ok(());
        }
        self.sync_with_names(metadata)
    }

    /// Syncs segments, together with the other files and the directories that the round has
    /// changed.
    fn sync_with_names(&mut self, segments: Vec<Touched<D>>) -> Result<(), Trouble> {
        let others = std::mem::take(&mut self.round.others);
        let dirs = std::mem::take(&mut self.round.dirs);
        let files = segments.into_iter().map(|(_, file, _)| file).chain(others).collect();
        self.sync(files, dirs.into_iter().collect())
    }

    pub(crate) fn sync(&mut self, files: Vec<D::File>, dirs: Vec<String>) -> Result<(), Trouble> {
        let dirs: Vec<&str> = dirs.iter().map(String::as_str).collect();
        Ok(self.shelf.disk.sync(&files, &dirs)?)
    }

    /// Syncs the changed directories and the files that are not in the cache, even if rounds are
    /// not synced.
    pub(crate) fn sync_other_files(&mut self) -> DiskResult<()> {
        let files = std::mem::take(&mut self.round.others);
        let dirs = std::mem::take(&mut self.round.dirs);

        self.shelf.disk.sync(&files, &dirs.iter().map(String::as_str).collect::<Vec<_>>())
    }

    /// Returns what to write to `synced-ends` after the sync of this round. An unfinished copy or
    /// restart gets no entry, because a start removes its records.
    pub(crate) fn advance_synced_ends(&mut self) -> DiskResult<Vec<SlotWrite<D>>> {
        let is_durable = |log: &&LogId| {
            (self.options.synced || **log == LogId::METADATA) && !self.outdated.contains_key(log)
        };

        let ends = self.round.moved.iter().filter(is_durable).filter_map(|log| {
            let lane = self
                .logs
                .get(log)
                .filter(|lane| lane.rebirth.is_none() && !is_from_before(lane))?;
            let state = read(&lane.state);

            Some((*log, SyncedEnd { epoch: state.epochs.last()?.epoch, end: state.end }))
        });
        write(&self.synced_ends).advance(ends)
    }

    /// Returns whether so many of those files are open and wait for a sync that it is time for one.
    pub(crate) fn holds_many_files(&self) -> bool {
        self.round.others.len() >= self.options.max_open_files.div_ceil(2)
    }

    pub(crate) fn drop_superseded(&mut self) -> Result<(), Trouble> {
        for path in self.superseded.drain(..) {
            checksummed_file::remove_if_there(&self.shelf.disk, &path)?;
        }
        Ok(())
    }

    /// Empties some of the removed files and directories. Their new names must be durable first;
    /// without `synced`, they are synced here.
    pub(crate) fn reclaim_some(&mut self) -> Result<(), Trouble> {
        let n = if self.full.is_empty() { RECLAIMED_A_ROUND } else { usize::MAX };
        let now: Vec<Reclaim> = self.reclaim.drain(..n.min(self.reclaim.len())).collect();
        let mut later = Vec::new();
        for item in now {
            let (Reclaim::Segment { dir: parent, .. } | Reclaim::Directory(parent)) = &item;
            let parent = if matches!(item, Reclaim::Directory(_)) { "" } else { parent.as_str() };
            if !self.options.synced {
                self.shelf.disk.sync(&[], &[parent])?;
            }
            match empty(&self.shelf.disk, &item) {
                Ok(()) => {
                    self.markers.push(item);
                    self.round.emptied = true;
                }
                Err(e) if e.is_shortage() => later.push(item),
                Err(e) => return Err(e.into()),
            }
        }
        self.reclaim.extend(later);
        Ok(())
    }

    /// Makes everything durable and moves the recovery point. Returns false if the disk is full;
    /// the recovery point then stays where it was.
    pub(crate) fn checkpoint(&mut self, clean: bool) -> Result<bool, Trouble> {
        if clean {
            self.flush_all()?;
            self.tidy_all()?;
        }
        if clean || !self.options.synced || self.replaces_journaled() {
            self.sync_everything()?;
        } else {
            // A start restores what is only in the journal before it looks at the recovery point.
            self.flush_all()?;
            self.sync_round()?;
        }
        if clean {
            self.remove_files_of_run()?;
        }
        let left = if clean { self.reclaim.len() } else { 0 };
        for _ in 0..left.div_ceil(RECLAIMED_A_ROUND) {
            self.reclaim_some()?;
        }
        if self.id == RECORDS_LANE {
            unreadable_records::save(&self.shelf)?;
        }

        // A clean recovery point would hide a crash that is not stored yet.
        crash_file::keep(&self.shelf.disk, &mut self.unsaved_crash)?;
        self.save_point(clean && self.unsaved_crash.is_none())
    }

    /// Removes the files that only a running broker has. The metadata's lane is the last one to
    /// stop.
    fn remove_files_of_run(&mut self) -> Result<(), Trouble> {
        self.round.moved.clear();

        if self.id == self.layout.metadata() {
            write(&self.synced_ends).remove_unless_needed()?;
        }
        if self.id == RECORDS_LANE {
            self.remove_journal()?;
        }
        Ok(self.shelf.disk.sync(&[], &[""])?)
    }

    /// Returns whether a compacted segment is to take the place of one with appends in the journal.
    fn replaces_journaled(&self) -> bool {
        self.replaced.iter().any(|new| {
            let mut old = std::iter::once(&new.base).chain(&new.merged);
            old.any(|base| self.journal.has(new.log, *base))
        })
    }

    /// Writes all pending batches and syncs everything that is not synced yet.
    pub(crate) fn sync_everything(&mut self) -> Result<(), Trouble> {
        self.flush_all()?;
        self.sync_files()?;
        self.sync_late()?;
        self.empty_journal()
    }

    /// Returns how this run will have ended if the broker crashes now.
    pub(crate) fn ending(&self) -> Ending {
        if self.options.synced && !self.lost_tail { Ending::Killed } else { Ending::Unsynced }
    }

    /// Returns a recovery point with the current state of this lane's logs.
    pub(crate) fn own_point(&self, clean: bool) -> RecoveryPoint {
        let logs = self.logs.iter().filter_map(|(log, lane)| self.point_of(*log, lane)).collect();
        let ending = match clean {
            true if self.logs.values().any(may_have_more) => Ending::Killed,
            true => Ending::InOrder,
            false => self.ending(),
        };

        RecoveryPoint { ending, removals: self.removals, logs }
    }

    /// Writes the recovery point. The logs of other lanes keep their entries.
    fn write_point(&self, own: RecoveryPoint) -> DiskResult<()> {
        let mut points = write(&self.points);
        let others = points.iter().filter(|(lane, _)| **lane != self.id).map(|(_, point)| point);
        recovery_point::save(&self.shelf.disk, &others.chain([&own]).collect::<Vec<_>>())?;

        if let Some(shared) = points.get_mut(&self.id) {
            *shared = own;
        }
        Ok(())
    }

    /// Writes a recovery point with the current state of this lane's logs. Returns false if the
    /// disk is full.
    pub(crate) fn save_point(&mut self, clean: bool) -> Result<bool, Trouble> {
        match self.write_point(self.own_point(clean)) {
            Ok(()) => {}
            Err(e) if e.is_shortage() => return Ok(false),
            Err(e) => return Err(e.into()),
        }
        for lane in self.logs.values_mut() {
            lane.point_end = read(&lane.state).end;
            lane.rebirth.take_if(|rebirth| matches!(rebirth, Rebirth::Made));
        }
        self.finish_replacements()?;
        self.remove_superseded_logs()?;
        for marker in self.markers.drain(..) {
            match marker {
                Reclaim::Segment { path, .. } => {
                    checksummed_file::remove_if_there(&self.shelf.disk, &path)?
                }
                Reclaim::Directory(path) => remove_dir_if_there(&self.shelf.disk, &path)?,
            }
        }
        Ok(true)
    }

    pub(crate) fn keep_producers(
        &mut self,
        log: LogId,
        at: Offset,
        table: &ProducerTable,
    ) -> Result<(), Trouble> {
        self.check_usable(log)?;
        self.flush(log)?;
        let lane = self.lane(log);
        let (dir, end) = {
            let state = read(&lane.state);
            (Arc::clone(&state.dir), state.end)
        };
        assert!(at == end, "producers of {log:?} as of {at}, the log ends at {end}");
        let known = lane.producers.replay_from.is_none();
        if known
            && (lane.producers.at == Some(at) || (lane.producers.at.is_none() && table.is_empty()))
        {
            return Ok(());
        }
        self.make_files(log)?;
        let path = names::file(&dir, at, FileKind::Producers);
        let Some(file) = producer_file::write(&self.shelf.disk, &path, table)? else {
            return Ok(());
        };
        self.round.others.push(file);
        self.round.dirs.insert(dir.to_string());
        let lane = self.lane(log);
        (lane.producers.at, lane.producers.replay_from) = (Some(at), None);
        lane.producer_files.retain(|f| *f != at);
        lane.producer_files.push(at);
        let old = lane.producer_files.len().saturating_sub(PRODUCER_FILES);
        let old: Vec<Offset> = lane.producer_files.drain(..old).collect();
        self.superseded
            .extend(old.into_iter().map(|at| names::file(&dir, at, FileKind::Producers)));
        Ok(())
    }

    pub(crate) fn keep_snapshot(
        &mut self,
        log: LogId,
        at: (Offset, LeaderEpoch),
        bytes: &Bytes,
    ) -> Result<(), Trouble> {
        let kept = self.write_snapshot(log, at, bytes);
        if kept.is_err() {
            self.round.snapless.insert(log);
        }
        kept
    }

    fn write_snapshot(
        &mut self,
        log: LogId,
        at: (Offset, LeaderEpoch),
        bytes: &Bytes,
    ) -> Result<(), Trouble> {
        self.check_usable(log)?;
        if self.lane(log).snapshot.is_some_and(|newest| newest > at) {
            // This snapshot came from another broker, too late to be used. The newer one here
            // contains all of it.
            return Ok(());
        }
        self.make_files(log)?;
        let dir = Arc::clone(&read(&self.lane(log).state).dir);
        let kept = checksummed_file::replace(
            &self.shelf.disk,
            &names::snapshot(&dir, at.0, at.1),
            checksummed_file::seal(KEPT_VERSION, bytes),
            true,
        );
        self.or_full(log, kept)?;
        self.round.dirs.insert(dir.to_string());
        let before = self.lane(log).snapshot.replace(at).filter(|before| *before != at);
        self.superseded.extend(before.map(|(offset, epoch)| names::snapshot(&dir, offset, epoch)));
        Ok(())
    }
}

/// Returns true if recovery found the log damaged, or if it has no files yet. The recovery point
/// then keeps its previous entry for the log, if any.
fn is_from_before(lane: &Lane) -> bool {
    lane.damaged.is_some() || lane.missing
}

/// Returns true if the files of a log may contain more than its entry in the recovery point, which
/// an orderly shutdown must not vouch for. A log that was never written has neither files nor an
/// entry.
fn may_have_more(lane: &Lane) -> bool {
    let is_unwritten =
        lane.missing && lane.rebirth.is_none() && read(&lane.state).offline.is_none();

    is_from_before(lane) && !is_unwritten
}

/// Returns the recovery point's entry for a log.
pub(crate) fn log_point(log: LogId, lane: &Lane) -> Option<LogPoint> {
    if is_from_before(lane) {
        return lane.damaged.clone();
    }
    if let Some(Rebirth::Due(new)) = &lane.rebirth {
        return Some(bare_point(log, lane, *new));
    }
    let state = read(&lane.state);
    let segments =
        state.segments.iter().map(|s| SegmentPoint { span: s.span, index: s.filed }).collect();
    // An empty last segment has no last batch to identify it.
    let active = state.segments.last().map(|s| s.span.bytes).filter(|bytes| *bytes > 0);
    Some(LogPoint {
        log,
        dir: state.dir.to_string(),
        start: state.start,
        end: state.end,
        interval: state.interval,
        segments,
        witness: lane.last.filter(|last| Some(last.position + last.size) == active),
        epochs: state.epochs.clone(),
        producers: lane.producers.clone(),
        snapshot: lane.snapshot,
        aborted: state.aborted.clone(),
        compaction: CompactionPoint { to: state.compacted_to, moving: state.moving.clone() },
    })
}

fn empty<D: Disk>(disk: &D, item: &Reclaim) -> DiskResult<()> {
    match item {
        Reclaim::Segment { path, .. } => disk.empty_file(path),
        Reclaim::Directory(path) => disk.empty_dir(path),
    }
}

pub(crate) fn remove_dir_if_there<D: Disk>(disk: &D, path: &str) -> DiskResult<()> {
    match disk.remove_dir(path) {
        Err(e) if e.kind == DiskErrorKind::NotFound => Ok(()),
        other => other,
    }
}
