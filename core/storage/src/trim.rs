//! Trimming logs. The segments below the new start offsets of all logs in a round are removed after
//! one shared sync.

use quipu_protocol::ids::{LogId, Offset};

use crate::disk::Disk;
use crate::index_files::remove_indexes;
use crate::names::{DELETED, FileKind};
use crate::ops::LogFailure;
use crate::shared_state::{LogState, View, read, write};
use crate::store::{Reclaim, Store, Trouble};

impl<D: Disk> Store<D> {
    /// Advances the start offset of a log. The segments below it keep their files until
    /// [`Store::remove_trimmed`].
    pub(crate) fn trim(&mut self, log: LogId, start: Offset) -> Result<(), Trouble> {
        self.flush(log)?;
        if self.lane(log).rebirth.is_some() {
            return self.check_usable(log);
        }
        if self.round.snapless.contains(&log) || read(&self.lane(log).state).offline.is_some() {
            let message =
                "the log is not trimmed: its snapshot could not be kept, or it is offline"
                    .to_string();
            return Err(Trouble::Log(LogFailure { log, full: false, message }));
        }
        let lane = self.lane(log);
        let below = {
            let mut state = write(&lane.state);
            assert!(start <= state.end, "{log:?} is trimmed to {start}, it ends at {}", state.end);
            if start <= state.start {
                return Ok(());
            }
            state.start = start;
            LogState::trim_epochs(&mut state.epochs, start);
            // If the disk was too full for a producer snapshot, the producers can be recovered only
            // from the batches.
            let needed = lane.producers.replay_from.map_or(start, |from| from.min(start));
            let keep = state.segment_of(needed);
            let below: Vec<View> = (0..keep).map(|i| state.view(log, i)).collect();
            state.segments.drain(..keep);
            let first = state.segments[0].span.base;
            state.aborted = state.aborted.split_off(&first);
            below
        };
        lane.epochs_changed = true;
        self.round.trimmed.extend(below);

        // Each producer snapshot stays open until it is synced.
        if self.holds_many_files() {
            self.remove_trimmed()?;
        }
        Ok(())
    }

    /// Removes the segments that were trimmed. First syncs what remains of their logs: the
    /// directory entries of the other segments, and the producer snapshots that replace the removed
    /// batches.
    pub(crate) fn remove_trimmed(&mut self) -> Result<(), Trouble> {
        let trimmed = std::mem::take(&mut self.round.trimmed);

        if !self.options.synced && !trimmed.is_empty() {
            self.sync_round()?;
            self.sync_late()?;
        } else if trimmed.iter().any(|view| self.round.dirs.contains(&*view.dir)) {
            self.sync_round()?;
        }

        for view in trimmed {
            self.send_away(&view)?;
            self.round.dirs.insert(view.dir.to_string());
        }
        Ok(())
    }

    /// Renames a segment that is below the log start offset. It is emptied once the new name is
    /// durable.
    fn send_away(&mut self, view: &View) -> Result<(), Trouble> {
        self.drop_replacement(view)?;
        let disk = &self.shelf.disk;
        let path = view.path(FileKind::Log);
        let gone = format!("{path}{DELETED}");
        disk.rename(&path, &gone)?;
        remove_indexes(disk, view)?;
        self.shelf.files.forget(&view.key);
        self.shelf.indexes.forget(&view.key);
        self.round.touched.remove(&view.key);
        self.unsynced.remove(&view.key);
        self.reclaim.push(Reclaim::Segment { path: gone, dir: view.dir.to_string() });
        Ok(())
    }
}
