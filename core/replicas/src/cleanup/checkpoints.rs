//! Checkpoints: before the recovery point advances, the state that a recovery would have to read or
//! rebuild is written for a few logs at a time. Appends continue in between, however many logs
//! there are.

use std::collections::BTreeMap;
use std::ops::Bound;

use quipu_metadata::Metadata;
use quipu_protocol::ids::{LaneId, LogId};
use quipu_step::step_context::StepContext;
use quipu_storage::ops::{StoreOp, Stored, TIDIED_AT_ONCE};

use crate::Replicas;
use crate::lanes::lane::Completion;

/// The bytes of a log that a recovery may have to read again to rebuild its producers: as many as
/// one read returns anyway. A producer snapshot is only written for logs to which more was
/// appended.
pub(crate) const REPLAYED_BYTES: usize = 4 << 10;

/// The same for a log that is still being written, between two checkpoint intervals. A snapshot takes
/// two syncs, so a checkpoint after every 64 MiB must not write one for each of a thousand logs.
const REPLAYED_BYTES_IF_BUSY: usize = 1 << 20;

/// The logs that a checkpoint has to handle, and the progress of the one under way.
#[derive(Debug, Default)]
pub(crate) struct Checkpoints {
    /// Logs whose producers may have changed since they were last stored, with the bytes appended
    /// since.
    pub(crate) dirty: BTreeMap<LogId, usize>,
    /// Logs that the next checkpoint handles, and whether anything was appended since the last one
    /// handled them.
    pub(crate) busy: BTreeMap<LogId, bool>,
    /// The bytes appended since the last request to advance the recovery point.
    pub(crate) bytes: u64,
    pub(crate) step: Stage,
    /// True if the checkpoint interval has ended since the last checkpoint began.
    pub(crate) has_interval_ended: bool,
    /// True if the checkpoint under way has begun only because much was appended.
    is_early: bool,
    /// True if the recovery point must advance soon, for example because logs that this broker
    /// follows were trimmed.
    pub(crate) is_wanted: bool,
    /// True while a checkpoint is under way that stores the start offsets of those logs.
    pub(crate) keeping_starts: bool,
}

/// The operation that the checkpoint under way waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Stage {
    /// No checkpoint is under way.
    #[default]
    None,
    /// Some logs, up to this one, are being written.
    Tidying(LogId),
    /// The recovery point is advancing.
    Moving,
}

impl Checkpoints {
    /// Counts an append.
    pub(crate) fn appended(&mut self, log: LogId, bytes: usize) {
        let since = self.dirty.entry(log).or_default();
        *since = since.saturating_add(bytes);
        self.busy.insert(log, true);
        self.bytes += bytes as u64;
    }

    /// Notes that producers of a log have expired, since no batch shows it.
    pub(crate) fn producers_expired(&mut self, log: LogId) {
        self.dirty.insert(log, REPLAYED_BYTES);
        self.busy.entry(log).or_default();
    }

    /// Forgets a removed log.
    pub(crate) fn forget(&mut self, log: LogId) {
        self.dirty.remove(&log);
        self.busy.remove(&log);
    }

    /// Ends a checkpoint: the recovery point has advanced.
    pub(crate) fn moved(&mut self) {
        self.step = Stage::None;
    }

    /// Asks for the recovery point to advance at the end of this step.
    pub(crate) fn ask_for_one(&mut self) {
        self.is_wanted = true;
    }

    /// Ends the checkpoint that stores the start offsets of followed logs. If the disk was full, a
    /// later one stores them.
    pub(crate) fn starts_kept(&mut self) {
        self.keeping_starts = false;
    }

    /// Returns whether the checkpoint under way stores the producers of a log.
    fn stores_producers(&self, log: LogId) -> bool {
        let may_wait = self.is_early && self.busy.get(&log) == Some(&true);
        let least = if may_wait { REPLAYED_BYTES_IF_BUSY } else { REPLAYED_BYTES };

        self.dirty.get(&log).is_some_and(|bytes| *bytes >= least)
    }

    /// Returns the next logs to handle, in order.
    pub(crate) fn next(&self) -> Vec<LogId> {
        let after = match self.step {
            Stage::Tidying(last) => Bound::Excluded(last),
            _ => Bound::Unbounded,
        };
        self.busy
            .range((after, Bound::Unbounded))
            .take(TIDIED_AT_ONCE)
            .map(|(log, _)| *log)
            .collect()
    }
}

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
        self.lanes.checkpoint(step, who);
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
