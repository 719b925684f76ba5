//! The lanes of the disks: each operation gets a mark, and goes to the lane of its log.

use std::collections::BTreeMap;

use quipu_protocol::ids::{LaneId, LogDirId, LogId, Offset, WriteSequence};
use quipu_step::step_context::StepContext;
use quipu_storage::lanes::{FIRST_LANE, LaneLayout};
use quipu_storage::ops::StoreOp;

use crate::disk_speed::LaneSpeeds;
use crate::lane::{Lane, Waiter};
use crate::order::{Deferred, MovingLog, Order};
use crate::placements::Placements;

/// All operations under way.
#[derive(Debug)]
pub struct Lanes<W> {
    /// Which lanes there are.
    pub layout: LaneLayout,
    pub(crate) lanes: Vec<Lane<W>>,
    /// The directory of each log.
    pub placements: Placements,
    /// The log that is being copied to another directory.
    pub moving: Option<MovingLog<W>>,
    /// The last mark. Marks count across all lanes.
    pub(crate) last: WriteSequence,
    /// The measured speed of each directory.
    pub speeds: LaneSpeeds,
    /// What waits for several lanes, by the mark of its first operation.
    pub(crate) barriers: BTreeMap<WriteSequence, Barrier<W>>,
    /// The last operation before the whole metadata log was applied. `None` while a part of it is
    /// not applied.
    pub(crate) metadata_applied_after: Option<WriteSequence>,
    /// True if a checkpoint has left out the metadata, because it was applied too late.
    pub(crate) owes_metadata_checkpoint: bool,
    /// True once the checkpoint of an orderly shutdown was sent.
    pub(crate) closed: bool,
    /// True once the directory with the metadata has failed. No later result of any lane counts.
    pub has_failed: bool,
}

/// Operations in several lanes, and what waits for all of them.
#[derive(Debug)]
pub(crate) struct Barrier<W> {
    pub(crate) who: W,
    /// The number of lanes that have not completed theirs.
    pub(crate) missing: usize,
    /// Whether the operations are checkpoints, which the metadata's lane has to follow.
    pub(crate) is_checkpoint: bool,
    /// False once a checkpoint has not advanced its recovery point.
    pub(crate) is_kept: bool,
}

impl<W: Copy> Lanes<W> {
    /// Creates idle lanes.
    pub fn new(layout: LaneLayout) -> Lanes<W> {
        Lanes {
            layout,
            lanes: layout.lanes().map(|id| Lane::new(id, layout.has_records(id))).collect(),
            placements: Placements::new(layout.dirs),
            moving: None,
            last: WriteSequence(0),
            speeds: LaneSpeeds::new(layout),
            barriers: BTreeMap::new(),
            metadata_applied_after: Some(WriteSequence(0)),
            owes_metadata_checkpoint: false,
            closed: false,
            has_failed: false,
        }
    }

    /// Returns a lane.
    pub fn get(&mut self, lane: LaneId) -> &mut Lane<W> {
        &mut self.lanes[lane.0 as usize]
    }

    /// Returns the lane of a log.
    #[inline]
    pub fn of_log(&self, log: LogId) -> LaneId {
        self.layout.of_log(self.placements.dir_of(log), log)
    }

    /// Returns whether the results of a lane count.
    pub fn is_online(&self, lane: LaneId) -> bool {
        !self.has_failed && !self.lanes[lane.0 as usize].is_offline
    }

    /// Sends an operation that nothing waits for.
    pub fn store(&mut self, step: &mut StepContext, op: StoreOp) {
        match op.log() {
            Some(log) => self.order(step, log, Order::Store(op)),
            None => self.store_in(step, self.of_broker_op(&op), op),
        }
    }

    /// Sends an operation that something waits for. A directory that is offline reports nothing.
    pub fn store_and_wait(&mut self, step: &mut StepContext, op: StoreOp, who: W) {
        match op.log() {
            Some(log) => self.order(step, log, Order::Wait(op, who)),
            None => self.wait_in(step, self.of_broker_op(&op), op, Waiter::Caller(who)),
        }
    }

    /// Returns the lane of an operation that concerns no log.
    fn of_broker_op(&self, op: &StoreOp) -> LaneId {
        match op {
            StoreOp::HighWatermarks { .. } | StoreOp::Remember(..) => FIRST_LANE,
            StoreOp::Election { .. } | StoreOp::Directory { .. } | StoreOp::Place(_) => {
                self.layout.metadata()
            }
            other => panic!("any lane may get {other:?}"),
        }
    }

    /// Sends an operation that every lane can execute.
    pub fn store_in(&mut self, step: &mut StepContext, lane: LaneId, op: StoreOp) {
        let mark = self.next_mark();
        if !self.is_too_late_for(&op) {
            self.get(lane).send(step, mark, op);
        }
    }

    /// Does the same for an operation that something waits for. After the clean checkpoint, others
    /// like it are not sent and never complete.
    pub fn wait_in(&mut self, step: &mut StepContext, lane: LaneId, op: StoreOp, who: Waiter<W>) {
        let is_sent = !self.is_too_late_for(&op);
        self.store_in(step, lane, op);

        if is_sent {
            self.get(lane).note_wait(who);
        }
    }

    /// Sends an operation on the files that a log has in another directory than its own. Returns the
    /// lane.
    pub fn store_copy(
        &mut self,
        step: &mut StepContext,
        log: LogId,
        dir: LogDirId,
        op: StoreOp,
    ) -> &mut Lane<W> {
        let mark = self.next_mark();
        let lane = self.get(self.layout.of_log(dir, log));

        lane.send_copy(step, mark, op);
        lane
    }

    pub(crate) fn next_mark(&mut self) -> WriteSequence {
        self.last.0 += 1;
        self.last
    }

    /// Returns whether an operation would follow the clean checkpoint, and undo it. A truncation is
    /// still needed: an append may fail while the broker stops.
    fn is_too_late_for(&self, op: &StoreOp) -> bool {
        self.closed
            && matches!(op, StoreOp::Checkpoint { .. } | StoreOp::Tidy { .. } | StoreOp::Place(_))
    }

    /// Sends an append, restart or truncation. `end` and `truncations` are the log's end and its
    /// number of truncations after it.
    pub fn append(&mut self, step: &mut StepContext, op: StoreOp, end: Offset, truncations: u64) {
        let (StoreOp::Append { log, .. }
        | StoreOp::Restart { log, .. }
        | StoreOp::Truncate { log, .. }) = op
        else {
            panic!("not an append: {op:?}")
        };

        self.order(step, log, Order::Append { op, end, truncations });
    }

    /// Starts an empty round in a directory. It measures the free space, and fails if the disk is gone.
    pub fn probe(&mut self, step: &mut StepContext, dir: LogDirId) {
        self.store_in(step, self.layout.first_of(dir), StoreOp::Tidy { logs: Vec::new() });
    }

    /// Sends an order to the lane of its log, unless the log is paused.
    #[inline]
    pub fn order(&mut self, step: &mut StepContext, log: LogId, order: Order<W>) {
        let order = match &mut self.moving {
            Some(moving) if moving.log == log => moving.intercept(order),
            _ => Some(order),
        };
        let Some(order) = order else { return };

        let id = self.of_log(log);
        match order {
            Order::Store(op) => self.store_in(step, id, op),
            Order::Wait(op, who) => self.wait_in(step, id, op, Waiter::Caller(who)),
            Order::Append { op, end, truncations } => {
                self.store_in(step, id, op);
                self.get(id).note_append(log, end, truncations);
            }
            Order::Trim(op, start) => {
                self.store_in(step, id, op);
                self.get(id).note_trim(log, start);
            }
            Order::Fetched { bytes, is_in_sync } => self.get(id).note_fetched(bytes, is_in_sync),
        }
    }

    /// Returns whether the orders for a log wait for the end of its move.
    pub fn is_paused(&self, log: LogId) -> bool {
        self.moving.as_ref().is_some_and(|moving| moving.log == log && moving.pause.is_some())
    }

    /// Lets an order for all lanes wait if a log is paused. Returns whether it does.
    pub(crate) fn defer(&mut self, deferred: Deferred<W>) -> bool {
        let pause = self.moving.as_mut().and_then(|moving| moving.pause.as_mut());
        pause.map(|pause| pause.deferred.push(deferred)).is_some()
    }

    /// Takes the lanes of a directory offline. Returns what has waited for their operations.
    pub fn take_offline(&mut self, dir: LogDirId) -> Vec<Waiter<W>> {
        self.layout.of_dir(dir).flat_map(|lane| self.get(lane).take_offline()).collect()
    }

    /// Returns whether there are log start offsets that no checkpoint has stored yet.
    pub fn has_trims(&self) -> bool {
        self.lanes.iter().any(Lane::has_trims)
    }

    /// Forgets a removed log: its pending operations say nothing about a new log that is created
    /// under its name.
    pub fn forget(&mut self, log: LogId) {
        self.get(self.of_log(log)).forget(log);
        self.placements.forget_append(log);

        if let Some(moving) = self.moving.as_mut().filter(|moving| moving.log == log) {
            moving.forget();
        }
    }
}
