//! Checkpoints: before the recovery point advances, the state that a recovery would have to read or
//! rebuild is written for a few logs at a time. Appends continue in between, however many logs
//! there are.

use std::collections::BTreeMap;
use std::ops::Bound;

use crate::broker::cluster::Cluster;
use crate::broker::logs::Logs;
use crate::broker::partitions::lane::Waiting;
use crate::broker::step_context::StepContext;
use crate::ids::{LaneId, LogId};
use crate::storage::lanes::RECORDS_LANE;
use crate::storage::ops::{StoreOp, Stored, TIDIED_AT_ONCE};

/// The bytes of a log that a recovery may have to read again to rebuild its producers: as many as
/// one read returns anyway. A producer snapshot is only written for logs to which more was
/// appended.
const REPLAYED_BYTES: usize = 4 << 10;

/// The logs that a checkpoint has to handle, and the progress of the one under way.
#[derive(Debug, Default)]
pub(crate) struct Checkpoints {
    /// Logs whose producers may have changed since they were last stored, with the bytes appended
    /// since.
    dirty: BTreeMap<LogId, usize>,
    /// Logs that the next checkpoint handles, and whether anything was appended since the last one
    /// handled them.
    busy: BTreeMap<LogId, bool>,
    /// The bytes appended since the last request to advance the recovery point.
    bytes: u64,
    step: Step,
    /// True if the recovery point must advance soon, for example because logs that this broker
    /// follows were trimmed.
    is_wanted: bool,
    /// True while a checkpoint is under way that stores the start offsets of those logs.
    keeping_starts: bool,
}

/// The operation that the checkpoint under way waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Step {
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
        self.step = Step::None;
    }

    /// Notes that a log that this broker follows was trimmed.
    pub(crate) fn trimmed(&mut self) {
        self.is_wanted = true;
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

    /// Returns the next logs to handle, in order.
    fn next(&self) -> Vec<LogId> {
        let after = match self.step {
            Step::Tidying(last) => Bound::Excluded(last),
            _ => Bound::Unbounded,
        };
        self.busy
            .range((after, Bound::Unbounded))
            .take(TIDIED_AT_ONCE)
            .map(|(log, _)| *log)
            .collect()
    }
}

impl Logs {
    /// Continues a checkpoint with the next logs. After the last of them, the recovery point
    /// advances.
    pub(crate) fn checkpoint_next_logs(&mut self, step: &mut StepContext) {
        let mut logs = self.tasks.checkpoints.next();
        let last = logs.last().copied().filter(|_| logs.len() == TIDIED_AT_ONCE);
        for log in &logs {
            if self.tasks.checkpoints.dirty.get(log).is_some_and(|bytes| *bytes >= REPLAYED_BYTES) {
                self.snapshot_producers_of(step, *log);
            }
            // A log is handled once more after its last append, and then removed from the list.
            let appended = self.tasks.checkpoints.busy.insert(*log, false);
            if appended != Some(true) {
                self.tasks.checkpoints.busy.remove(log);
            }
        }
        logs.retain(|log| self.partitions.contains_key(log));

        let layout = self.lanes.layout;
        for log in logs.extract_if(.., |log| layout.of_log(*log) != RECORDS_LANE) {
            self.lanes.store(step, StoreOp::Tidy { logs: vec![log] });
        }

        let tidy = StoreOp::Tidy { logs };
        if let Some(last) = last {
            self.tasks.checkpoints.step = Step::Tidying(last);
            return self.lanes.store_and_wait(step, tidy, Waiting::Tidied);
        }
        self.lanes.store(step, tidy);
        self.tasks.checkpoints.step = Step::Moving;
        self.move_recovery_point(step, Waiting::Moved);
    }

    /// Advances the recovery point to the current end of the logs, with the producers as they were
    /// last stored.
    pub(crate) fn move_recovery_point(&mut self, step: &mut StepContext, who: Waiting) {
        (self.tasks.checkpoints.bytes, self.tasks.checkpoints.is_wanted) = (0, false);
        self.lanes.store_and_wait(step, StoreOp::Checkpoint { clean: false }, who);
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
        let Some(partition) = self.partitions.get(&log) else { return };
        let at = partition.log.end();
        let table = partition.log.producers().clone();
        self.lanes.store(step, StoreOp::Producers { log, at, table });
    }

    /// Stores the start offsets of followed logs that were trimmed, since deletions at their
    /// leaders wait for that. Only one such checkpoint is under way at a time. The next one stores
    /// what is trimmed in the meantime.
    pub(crate) fn keep_starts(&mut self, step: &mut StepContext) {
        self.tasks.checkpoints.is_wanted |= self.lanes.take_owed_checkpoint();

        let ready = self.is_ready();
        if self.tasks.checkpoints.is_wanted && !self.tasks.checkpoints.keeping_starts && ready {
            self.tasks.checkpoints.keeping_starts = true;
            self.move_recovery_point(step, Waiting::Starts);
        }
    }

    /// Lets the disk continue to free deleted files, if no other operation is under way that does
    /// so.
    pub(crate) fn free_more(&mut self, step: &mut StepContext, lane: LaneId, stored: &Stored) {
        if stored.more && self.lanes.get(lane).is_idle(stored.done) && self.is_ready() {
            self.lanes.store_in(step, lane, StoreOp::Tidy { logs: Vec::new() });
        }
    }
}

impl Cluster {
    /// Begins a checkpoint, if anything was appended since the last one or a log start offset is
    /// not stored yet.
    pub(crate) fn checkpoint(&mut self, logs: &mut Logs, step: &mut StepContext) {
        // On a standalone broker, nobody waits for a start offset to be stored.
        let unkept = !self.is_alone() && logs.lanes.has_trims();
        if logs.tasks.checkpoints.step != Step::None
            || logs.tasks.checkpoints.busy.is_empty() && !unkept
        {
            return;
        }
        self.keep_snapshot_when_much(logs, step);
        logs.checkpoint_next_logs(step);
    }

    /// Begins a checkpoint early if much was appended. While a checkpoint that has many logs to
    /// handle is under way, only the recovery point advances.
    pub(crate) fn checkpoint_when_much(&mut self, logs: &mut Logs, step: &mut StepContext) {
        if logs.tasks.checkpoints.bytes < self.bounds.checkpoint_bytes as u64 || !logs.is_ready() {
            return;
        }
        match logs.tasks.checkpoints.step {
            Step::None => self.checkpoint(logs, step),
            Step::Tidying(_) => logs.move_recovery_point(step, Waiting::Nothing),
            Step::Moving => {}
        }
    }
}
