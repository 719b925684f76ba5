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

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_protocol::ids::{LogId, Offset};

use crate::disk::Disk;
use crate::error::StoreError;
use crate::files::moved::looks_moved;
use crate::files::names::{self, FileKind};
use crate::files::recovery_point::ProducersKept;
use crate::locks::{read, write};
use crate::segment::log_state::{Segment, SegmentView};
use crate::writer::pending_reset::{NewStart, PendingReset, sweep};
use crate::writer::store::{RunState, Store};

impl<D: Disk> Store<D> {
    /// Restarts logs, all with the same syncs and recovery points. A log that fails is noted in the
    /// round.
    pub(crate) fn restart_all(
        &mut self,
        logs: BTreeMap<LogId, NewStart>,
    ) -> Result<(), StoreError> {
        // Failures of the old logs in this round do not concern the new logs, whose operations
        // follow.
        self.round.failed.retain(|log, _| !logs.contains_key(log));
        self.reset_logs(logs)
    }

    fn reset_logs(&mut self, mut logs: BTreeMap<LogId, NewStart>) -> Result<(), StoreError> {
        self.keep_if(&mut logs, |store, log, _| {
            // An offline log is set aside as a whole, which needs no room.
            let writer = store.writer(log);
            let unsaved = writer
                .unsaved_tail
                .as_ref()
                .map(|_| "there is no room to keep its old records".to_owned());
            let offline = read(&writer.state).offline.clone().or(unsaved);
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
        self.keep_if(&mut logs, |store, log, new| {
            let may_have_strays = !store.set_strays_aside(log)?;
            let mut old_segments = store.own_segments(log);

            if may_have_strays {
                // A broker needs its metadata to free space, so the sweep tries again for that log.
                if log != LogId::METADATA {
                    let why = "its directory may have segments that are not its own";
                    return Err(store.take_offline(log, why.to_owned()));
                }

                let dir = Arc::clone(&read(&store.writer(log).state).dir);
                let path = |base: &Offset| names::file(&dir, *base, FileKind::Log);
                old_segments.retain(|base| !looks_moved(&store.shared.disk, &path(base)));
                store.note_kept(&dir);
            }

            let writer = store.writer(log);
            writer.pending_reset = Some(PendingReset::Due(new));
            writer.old_segments = old_segments;
            Ok(())
        })?;

        // The recovery point does not contain a log without files yet.
        let has_files = logs.keys().any(|log| !self.writer(*log).has_no_files);
        if has_files && !self.save_point(RunState::Running)? {
            self.keep_if(&mut logs, |store, log, _| {
                if store.writer(log).has_no_files { Ok(()) } else { Err(store.no_room(log)) }
            })?;
        }

        self.keep_if(&mut logs, |store, log, new| {
            store.empty_at(log, new);
            store.replace_files(log)
        })?;
        self.sync_other_files()?;
        for log in logs.keys() {
            let writer = self.writer(*log);
            (writer.has_no_files, writer.pending_reset) = (false, Some(PendingReset::Made));
        }

        if !logs.is_empty() && !self.save_point(RunState::Running)? {
            self.keep_if(&mut logs, |store, log, _| Err(store.no_room(log)))?;
        }
        Ok(())
    }

    /// Does a step of the restart for each log. Those for which it fails are noted in the round,
    /// and left out from now on.
    fn keep_if(
        &mut self,
        logs: &mut BTreeMap<LogId, NewStart>,
        step: impl Fn(&mut Self, LogId, NewStart) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        for (log, new) in logs.clone() {
            let done = step(self, log, new);
            if done.is_err() {
                logs.remove(&log);
            }
            self.round.record(done)?;
        }

        Ok(())
    }

    /// Continues a restart that failed because the disk was full. `to` is the offset of the
    /// restart; the truncation also shows that no append is on its way.
    pub(crate) fn restart_again(
        &mut self,
        log: LogId,
        pending_reset: PendingReset,
        to: Offset,
    ) -> Result<(), StoreError> {
        match pending_reset {
            PendingReset::Due(new) => {
                assert!(to == new.at, "{log:?} is cut to {to}, it begins anew at {}", new.at);
                self.reset_logs([(log, new)].into())
            }
            PendingReset::Made => {
                let end = read(&self.writer(log).state).end;
                assert!(to == end, "{log:?} is cut to {to}, it begins anew at {end}");
                self.sync_everything()?;
                self.full.remove(&log);
                if self.save_point(RunState::Running)? { Ok(()) } else { Err(self.no_room(log)) }
            }
        }
    }

    fn no_room(&mut self, log: LogId) -> StoreError {
        let message =
            "the disk is too full to begin the log anew: there is no room for a new recovery point";
        self.out_of_space(log, message)
    }

    /// Shows readers the new log before the old files are removed.
    fn empty_at(&mut self, log: LogId, new: NewStart) {
        let generation = self.next_generation();
        self.full.remove(&log);
        let writer = self.writer(log);
        let (dir, gone) = {
            let mut state = write(&writer.state);
            let gone: Vec<SegmentView> =
                (0..state.segments.len()).map(|i| state.view(log, i)).collect();
            (state.start, state.end) = (new.at, new.at);
            state.segments = vec![Segment::empty(new.at, generation)];
            state.epochs = new.epochs();
            state.aborted.clear();
            state.moving.clear();
            state.compacted_to = Offset(0);
            (state.dir.to_string(), gone)
        };

        writer.written = false;
        writer.epochs_changed = true;
        (writer.last, writer.producers, writer.fills_to) = (None, ProducersKept::default(), None);
        writer.producer_files.clear();

        for old in gone {
            self.shared.forget_segment(&old.key);
        }

        self.replacements.take_of_log(log);
        self.deletions.take_segments(&dir);
    }

    /// Removes the old files and creates the new segment. The caller syncs what is left of that.
    fn replace_files(&mut self, log: LogId) -> Result<(), StoreError> {
        let view = read(&self.writer(log).state).view(log, 0);
        let disk = self.shared.disk.clone();
        let made = if self.writer(log).has_no_files { disk.create_dir(&view.dir) } else { Ok(()) };
        let old_segments = &self.writer(log).old_segments;
        let made = made.and_then(|()| sweep(&disk, &view.dir, view.span.base, old_segments));
        let file = self.or_full(log, made)?;

        self.shared.files.put(view.key, file.clone(), 1);
        self.round.others.push(file);
        self.round.dirs.extend([String::new(), view.dir.to_string()]);

        if self.holds_many_files() {
            self.sync_other_files()?;
        }
        Ok(())
    }
}
