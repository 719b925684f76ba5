//! Checkpoints: before the recovery point advances, the state that a recovery would have to read or
//! rebuild is written for a few logs at a time. Appends continue in between, however many logs
//! there are.

use quipu_lanes::order::Coverage;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LaneId, LogId};
use quipu_step::step_context::StepContext;
use quipu_storage::ops::{StoreOp, Stored, TIDIED_AT_ONCE};

use crate::Replicas;
use crate::cleanup::checkpoint_state::Stage;
use crate::completion::Completion;

impl Replicas {
    /// Continues a checkpoint with the next logs. After the last of them, the recovery point
    /// advances.
    pub fn checkpoint_next_logs(&mut self, step: &mut StepContext) {
        let checkpoints = &mut self.tasks.checkpoints;
        if checkpoints.step == Stage::None {
            checkpoints.is_early = !std::mem::take(&mut checkpoints.has_interval_ended);
        }

        let mut logs = checkpoints.next();
        let last = logs.last().copied().filter(|_| logs.len() == TIDIED_AT_ONCE);
        for log in &logs {
            if self.tasks.checkpoints.stores_producers(*log) {
                self.snapshot_producers_of(step, *log);
            }

            // A log is handled once more after its last append, and then removed from the list.
            let appended = self.tasks.checkpoints.busy.insert(*log, false);
            if appended != Some(true) {
                self.tasks.checkpoints.busy.remove(log);
            }
        }
        logs.retain(|log| self.log(*log).is_some());

        if let Some(last) = last {
            self.tasks.checkpoints.step = Stage::Tidying(last);
            return self.lanes.tidy(step, logs, Some(Completion::Tidied));
        }

        self.lanes.tidy(step, logs, None);

        self.tasks.checkpoints.step = Stage::Moving;
        self.move_recovery_point(step, Completion::Moved);
    }

    /// Advances the recovery point to the current end of the logs, with the producers as they were
    /// last stored.
    pub(crate) fn move_recovery_point(&mut self, step: &mut StepContext, who: Completion) {
        (self.tasks.checkpoints.bytes, self.tasks.checkpoints.is_wanted) = (0, false);
        self.lanes.checkpoint(step, Coverage::Changed, who);
    }

    /// Stores the current producers of all logs that have changed, so that recovery need not read
    /// further back.
    pub(crate) fn snapshot_producers(&mut self, step: &mut StepContext) {
        for log in std::mem::take(&mut self.tasks.checkpoints.dirty).into_keys() {
            self.snapshot_producers_of(step, log);
        }
    }

    /// Stores the current producers of one log.
    pub(crate) fn snapshot_producers_of(&mut self, step: &mut StepContext, log: LogId) {
        self.tasks.checkpoints.dirty.remove(&log);
        let Some(open) = self.log(log) else { return };
        let at = open.end();
        let table = open.producers().clone();
        self.lanes.store(step, StoreOp::Producers { log, at, table });
    }

    /// Stores the start offsets of followed logs that were trimmed, since deletions at their
    /// leaders wait for that. Only one such checkpoint is under way at a time. The next one stores
    /// what is trimmed in the meantime.
    pub(crate) fn keep_starts(&mut self, metadata: &Metadata, step: &mut StepContext) {
        self.tasks.checkpoints.is_wanted |= self.lanes.take_owed_checkpoint();

        let ready = metadata.is_ready();
        if self.tasks.checkpoints.is_wanted && !self.tasks.checkpoints.keeping_starts && ready {
            self.tasks.checkpoints.keeping_starts = true;
            self.move_recovery_point(step, Completion::Starts);
        }
    }

    /// Lets the disk continue to free deleted files, if no other operation is under way that does
    /// so.
    pub(crate) fn free_more(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        lane: LaneId,
        stored: &Stored,
    ) {
        if stored.more && self.lanes.get(lane).is_idle(stored.done) && metadata.is_ready() {
            self.lanes.store_in(step, lane, StoreOp::Tidy { logs: Vec::new() });
        }
    }

    /// Stores the high watermarks if any has advanced: after a restart, the log must not be
    /// truncated below them. A standalone broker does not need this, since everything on its disk
    /// is committed.
    pub(crate) fn keep_high_watermarks(&mut self, metadata: &Metadata, step: &mut StepContext) {
        if metadata.is_alone() || !std::mem::take(&mut self.tasks.marks_moved) {
            return;
        }
        // A start would find the outdated log of a copy that is incomplete. The marks may overtake the
        // operation in another lane that finishes a copy or restarts a log.
        let logs = self.partitions.values().filter_map(|partition| match &partition.copy {
            Some(copy) => copy.outdated(),
            None => Some(&partition.log).filter(|log| log.flushed() >= log.start()),
        });

        let stored =
            self.partitions.iter().filter_map(|(log, it)| Some((*log, it.stored_high_watermark?)));
        let mut marks = self.found.high_watermarks.clone();
        marks.extend(stored);

        for log in logs {
            let mark = marks.entry(log.id()).or_default();
            *mark = log.high_watermark().max(*mark);
        }

        self.lanes.store(step, StoreOp::HighWatermarks { marks: marks.into_iter().collect() });
    }
}
