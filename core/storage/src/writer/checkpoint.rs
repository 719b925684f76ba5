//! Checkpoints: bringing the files beside the segments up to date, and moving the recovery point.

use std::sync::Arc;

use quipu_protocol::ids::LogId;

use crate::disk::{Disk, DiskResult};
use crate::error::StoreError;
use crate::files::recovery_point::{Ending, LogPoint, RecoveryPoint};
use crate::files::{crash_file, unreadable_records};
use crate::locks::{read, write};
use crate::ops::TIDIED_AT_ONCE;
use crate::writer::index_files::Activity;
use crate::writer::log_writer::{LogWriter, writer_of};
use crate::writer::pending_deletions::EMPTIED_PER_ROUND;
use crate::writer::pending_reset::PendingReset;
use crate::writer::store::{RunState, Store};

impl<D: Disk> Store<D> {
    /// Makes everything durable and moves the recovery point. Returns false if the disk is full;
    /// the recovery point then stays where it was.
    pub(crate) fn checkpoint(&mut self) -> Result<bool, StoreError> {
        if self.journal.has_deleted_records {
            self.sync_everything()?;
            self.journal.erase(&self.shared.disk)?;
        } else if !self.options.synced || self.replacements.replace_any_in(&self.journal) {
            self.sync_everything()?;
        } else {
            // A start restores what is only in the journal before it looks at the recovery point.
            self.flush_all()?;
            self.sync_round()?;
        }

        self.save_damage_and_crash()?;
        let has_moved = self.save_point(RunState::Running)?;
        if has_moved {
            self.drop_emptied_segments()?;
        }
        Ok(has_moved)
    }

    /// Writes the checkpoint of an orderly shutdown, after which a start reads no segment. Returns
    /// false if the disk is full.
    pub(crate) fn final_checkpoint(&mut self) -> Result<bool, StoreError> {
        self.flush_all()?;
        self.tidy_all()?;
        self.sync_everything()?;
        self.remove_files_of_run()?;

        for _ in 0..self.deletions.left_to_empty().div_ceil(EMPTIED_PER_ROUND) {
            self.empty_deleted()?;
        }
        self.save_damage_and_crash()?;

        // A clean recovery point would hide a crash that is not stored yet.
        let run = if self.unsaved_crash.is_none() { RunState::Stopping } else { RunState::Running };
        Ok(self.save_point(run)?)
    }

    /// Writes `unreadable-records` and `last-crash`, if there is anything to write.
    fn save_damage_and_crash(&mut self) -> DiskResult<()> {
        if self.is_first {
            unreadable_records::save(&self.shared)?;
        }
        crash_file::keep(&self.shared.disk, &mut self.unsaved_crash)
    }

    /// Writes the index and epoch files of these logs. If nothing was appended to a log since the
    /// last time, or if its writer stops, the memory for its indexes is released.
    pub(crate) fn tidy(&mut self, logs: &[LogId], run: RunState) -> Result<(), StoreError> {
        for &log in logs {
            let flushed = self.flush(log);
            self.round.record(flushed)?;

            let writer = writer_of(&mut self.logs, log);
            let is_busy = run == RunState::Running && writer.written;
            let activity = if is_busy { Activity::Busy } else { Activity::Idle };

            writer.write_indexes(&self.shared.disk, log, activity)?;
            writer.write_epochs(&self.shared.disk)?;
            writer.written = false;
        }

        if !self.options.synced {
            let dirs = logs.iter().map(|log| (*log, Arc::clone(&read(&self.logs[log].state).dir)));
            self.unsynced.sync_logs(&self.shared, &mut self.round, dirs)?;
        }
        Ok(())
    }

    /// Writes the index and epoch files of all logs before an orderly shutdown.
    fn tidy_all(&mut self) -> Result<(), StoreError> {
        let logs: Vec<LogId> = self.logs.keys().copied().collect();

        for some in logs.chunks(TIDIED_AT_ONCE) {
            self.tidy(some, RunState::Stopping)?;

            let open_files = self.round.others.len() + self.round.segments_written.len();
            if open_files >= self.options.max_open_files.div_ceil(2) {
                self.sync_round()?;
            }
        }
        Ok(())
    }

    /// Removes the files that only a running broker has.
    fn remove_files_of_run(&mut self) -> DiskResult<()> {
        self.round.moved.clear();
        write(&self.synced_ends).lane_stops(self.id)?;
        self.journal.remove(&self.shared.disk)?;

        self.shared.disk.sync(&[], &[""])
    }

    /// Returns how this run will have ended if the broker crashes now.
    pub(crate) fn ending(&self) -> Ending {
        if self.options.synced && !self.lost_tail { Ending::Killed } else { Ending::Unsynced }
    }

    /// Returns a recovery point with the current state of this lane's logs.
    pub(crate) fn own_point(&self, run: RunState) -> RecoveryPoint {
        let logs =
            self.logs.iter().filter_map(|(log, writer)| self.point_of(*log, writer)).collect();
        let ending = match run {
            RunState::Stopping if self.logs.values().any(LogWriter::may_have_more) => {
                Ending::Killed
            }
            RunState::Stopping => Ending::InOrder,
            RunState::Running => self.ending(),
        };

        RecoveryPoint { ending, logs, ..RecoveryPoint::default() }
    }

    /// Writes a recovery point with the current state of this lane's logs. Returns false if the
    /// disk is full.
    pub(crate) fn save_point(&mut self, run: RunState) -> DiskResult<bool> {
        match self.point.save(&self.shared.disk, self.id, self.own_point(run)) {
            Ok(()) => {}
            Err(e) if e.is_shortage() => return Ok(false),
            Err(e) => return Err(e),
        }
        for writer in self.logs.values_mut() {
            writer.point_end = read(&writer.state).end;
            writer.pending_reset.take_if(|reset| matches!(reset, PendingReset::Made));
        }

        // The files that only the previous recovery point has named can go now.
        self.replacements.finish(&self.shared.disk, &self.logs)?;
        self.remove_superseded_logs()?;
        self.deletions.remove_emptied(&self.shared.disk)?;
        Ok(true)
    }

    /// Returns the recovery point's entry for a log: that of the outdated log, while its copy is
    /// not complete.
    fn point_of(&self, log: LogId, writer: &LogWriter) -> Option<LogPoint> {
        match self.outdated.get(&log).filter(|old| !old.is_superseded) {
            Some(old) => old.log_point(log),
            None => writer.log_point(log),
        }
    }
}
