//! Trimming logs. The segments below the new start offsets of all logs in a round are removed after
//! one shared sync.
//!
//! The last batch of a log goes only after the next recovery point. Until then, nothing else shows the
//! leader epoch in which the log ends.

use quipu_protocol::ids::{LogId, Offset};

use crate::disk::{Disk, DiskResult};
use crate::error::StoreError;
use crate::files::names::{DELETED, FileKind};
use crate::locks::{read, write};
use crate::ops::LogFailure;
use crate::segment::log_state::{LogState, SegmentView};
use crate::writer::index_files::remove_indexes;
use crate::writer::pending_deletions::{Deleted, EMPTIED_PER_ROUND};
use crate::writer::store::Store;

impl<D: Disk> Store<D> {
    /// Advances the start offset of a log. The segments below it keep their files until
    /// [`Store::remove_trimmed`].
    pub(crate) fn trim(&mut self, log: LogId, start: Offset) -> Result<(), StoreError> {
        self.flush(log)?;
        if self.writer(log).pending_reset.is_some() {
            return self.check_usable(log);
        }

        if self.round.without_snapshot.contains(&log)
            || read(&self.writer(log).state).offline.is_some()
        {
            let message =
                "the log is not trimmed: its snapshot could not be kept, or it is offline"
                    .to_string();
            return Err(StoreError::Log(LogFailure { log, full: false, message }));
        }

        let writer = self.writer(log);
        let mut state = write(&writer.state);
        assert!(start <= state.end, "{log:?} is trimmed to {start}, it ends at {}", state.end);

        if start > state.start {
            state.start = start;
            LogState::trim_epochs(&mut state.epochs, start);
            writer.epochs_changed = true;
        }

        let last_offset = Offset(state.end.0 - 1);
        let is_emptied = state.start == state.end && state.segments[0].span.bytes > 0;
        let below = state.start.min(last_offset);
        drop(state);

        let has_dropped = self.drop_segments(log, below)?;
        if log != LogId::METADATA {
            self.emptied.extend(is_emptied.then_some(log));
            self.journal.has_deleted_records |= is_emptied || has_dropped;
        }
        Ok(())
    }

    /// Removes the last segments of the logs that have no records left, after a new recovery point.
    pub(crate) fn drop_emptied_segments(&mut self) -> Result<(), StoreError> {
        for log in std::mem::take(&mut self.emptied) {
            if !self.is_emptied(log) {
                continue;
            }

            match self.roll(log) {
                Err(error) if error.is_shortage() => drop(self.emptied.insert(log)),
                rolled => {
                    rolled?;
                    let end = read(&self.writer(log).state).end;
                    self.drop_segments(log, end)?;
                }
            }

            if self.round.segments_written.len() >= self.options.max_open_files {
                self.sync_round()?;
            }
        }
        Ok(())
    }

    /// Returns whether a log is in use, and still has no records.
    fn is_emptied(&self, log: LogId) -> bool {
        let Some(writer) = self.logs.get(&log) else { return false };
        let state = read(&writer.state);
        let is_usable = state.offline.is_none()
            && writer.pending_reset.is_none()
            && writer.fills_to.is_none()
            && !self.outdated.contains_key(&log);

        is_usable && state.start == state.end
    }

    /// Takes the segments out of a log that end at or before `below`. Returns whether there were any.
    fn drop_segments(&mut self, log: LogId, below: Offset) -> Result<bool, StoreError> {
        let writer = self.writer(log);
        let mut state = write(&writer.state);

        // If the disk was too full for a producer snapshot, the producers can be recovered only
        // from the batches.
        let needed = writer.producers.replay_from.map_or(below, |from| from.min(below));
        let keep = state.segment_of(needed);
        let dropped: Vec<SegmentView> = (0..keep).map(|i| state.view(log, i)).collect();

        state.segments.drain(..keep);
        let first = state.segments[0].span.base;
        state.aborted = state.aborted.split_off(&first);
        drop(state);
        self.round.trimmed.extend(dropped);

        // Each producer snapshot stays open until it is synced.
        if self.holds_many_files() {
            self.remove_trimmed()?;
        }
        Ok(keep > 0)
    }

    /// Removes the segments that were trimmed. First syncs what remains of their logs: the
    /// directory entries of the other segments, and the producer snapshots that replace the removed
    /// batches.
    pub(crate) fn remove_trimmed(&mut self) -> Result<(), StoreError> {
        let trimmed = std::mem::take(&mut self.round.trimmed);

        if !self.options.synced && !trimmed.is_empty() {
            self.sync_round()?;
            self.sync_deferred()?;
        } else if trimmed.iter().any(|view| self.round.dirs.contains(&*view.dir)) {
            self.sync_round()?;
        }

        for view in trimmed {
            self.rename_for_deletion(&view)?;
            self.round.dirs.insert(view.dir.to_string());
        }
        Ok(())
    }

    /// Renames a segment that is below the log start offset. It is emptied once the new name is
    /// durable.
    fn rename_for_deletion(&mut self, view: &SegmentView) -> Result<(), StoreError> {
        let disk = &self.shared.disk;
        self.replacements.drop_trimmed(disk, view, &mut self.deletions)?;

        let path = view.path(FileKind::Log);
        let gone = format!("{path}{DELETED}");
        disk.rename(&path, &gone)?;
        remove_indexes(disk, view)?;

        self.shared.forget_segment(&view.key);
        self.round.segments_written.remove(&view.key);
        self.unsynced.remove(&view.key);
        self.deletions.push(Deleted::Segment { path: gone, dir: view.dir.to_string() });
        Ok(())
    }

    /// Frees the space of some deleted files, or of all of them if a log is out of space.
    pub(crate) fn empty_deleted(&mut self) -> DiskResult<()> {
        let limit = if self.full.is_empty() { EMPTIED_PER_ROUND } else { usize::MAX };

        self.round.emptied |= self.deletions.empty_some(&self.shared.disk, &self.options, limit)?;
        Ok(())
    }
}
