//! Operations that concern all lanes: checkpoints, and the end of a run.
//!
//! Elections after a crash rely on one order between lanes. The metadata in the recovery point must
//! not be newer than the partitions in it, so a checkpoint reaches the metadata's lane only after
//! all others have completed it. Nor may it contain metadata that was not applied when the
//! checkpoint began: until a broker applies the fencing of another one, it goes on committing
//! records with that broker.

use std::collections::BTreeMap;

use quipu_protocol::ids::{LaneId, LogId, Offset, WriteSequence};
use quipu_step::step_context::StepContext;
use quipu_storage::lanes::FIRST_LANE;
use quipu_storage::ops::{StoreOp, Stored};

use crate::lane::Waiter;
use crate::lanes::{Barrier, Lanes};
use crate::order::{Coverage, Deferred};

impl<W: Copy> Lanes<W> {
    /// Advances the recovery points of all partitions.
    pub fn checkpoint(&mut self, step: &mut StepContext, coverage: Coverage, who: W) {
        if self.defer(Deferred::Checkpoint(coverage, who)) {
            return;
        }

        let is_needed = |lane: &LaneId| {
            *lane == FIRST_LANE
                || coverage == Coverage::All
                || !self.lanes[lane.0 as usize].is_checkpointed()
        };
        let lanes = self.layout.record_lanes().filter(is_needed);

        let ops = lanes.map(|lane| (lane, StoreOp::Checkpoint { clean: false })).collect();
        self.barrier(step, ops, who);
    }

    /// Has these logs tidied, each by its lane.
    pub fn tidy(&mut self, step: &mut StepContext, logs: Vec<LogId>, who: Option<W>) {
        let mut by_lane: BTreeMap<LaneId, Vec<LogId>> = BTreeMap::from([(FIRST_LANE, Vec::new())]);
        for log in logs {
            by_lane.entry(self.of_log(log)).or_default().push(log);
        }

        // A checkpoint of the partitions does not wait for the metadata's lane.
        let metadata = self.layout.metadata();
        if metadata != FIRST_LANE
            && let Some(logs) = by_lane.remove(&metadata)
        {
            self.store_in(step, metadata, StoreOp::Tidy { logs });
        }

        let ops = by_lane.into_iter().map(|(lane, logs)| (lane, StoreOp::Tidy { logs }));
        match who {
            Some(who) => self.barrier(step, ops.collect(), who),
            None => ops.for_each(|(lane, op)| self.store_in(step, lane, op)),
        }
    }

    /// Sends the last checkpoint, that of an orderly shutdown. Another one after it would undo it:
    /// the next start would have to read the logs again.
    pub fn close(&mut self, step: &mut StepContext, clean: bool, who: W) {
        if self.defer(Deferred::Close { clean, who }) {
            return;
        }

        let ops = self.layout.record_lanes().map(|lane| (lane, StoreOp::Checkpoint { clean }));

        self.barrier(step, ops.collect(), who);
        self.closed = true;
    }

    /// Sends the last checkpoint to the metadata's lane, too.
    pub fn close_metadata(&mut self, step: &mut StepContext, clean: bool, who: W) {
        let mark = self.next_mark();
        let lane = self.get(self.layout.metadata());

        lane.send(step, mark, StoreOp::Checkpoint { clean });
        lane.note_wait(Waiter::Caller(who));
    }

    /// Sends an operation to each of these lanes that is online. The first lane is among them.
    fn barrier(&mut self, step: &mut StepContext, mut ops: Vec<(LaneId, StoreOp)>, who: W) {
        if self.closed {
            return;
        }
        ops.retain(|(lane, _)| !self.lanes[lane.0 as usize].is_offline);

        // A start must know which recovery points have fallen behind the metadata's.
        let is_kept = !self.placements.has_unstored_failure();
        let first = WriteSequence(self.last.0 + 1);
        let is_checkpoint = ops.iter().any(|(_, op)| matches!(op, StoreOp::Checkpoint { .. }));
        self.barriers.insert(first, Barrier { who, missing: ops.len(), is_checkpoint, is_kept });

        for (lane, op) in ops {
            self.wait_in(step, lane, op, Waiter::Barrier(first));
        }
    }

    /// Notes the end of an operation that something waits for. Returns that, unless it waits for
    /// other lanes too, and whether all its checkpoints have advanced their recovery points.
    pub fn wait_ended(
        &mut self,
        step: &mut StepContext,
        waiter: Waiter<W>,
        is_kept: bool,
    ) -> Option<(W, bool)> {
        let first = match waiter {
            Waiter::Caller(who) => return Some((who, is_kept)),
            Waiter::Barrier(first) => first,
        };

        let barrier = self.barriers.get_mut(&first).expect("a barrier ends with its last lane");
        barrier.missing -= 1;
        barrier.is_kept &= is_kept;
        if barrier.missing > 0 {
            return None;
        }

        let Barrier { who, is_checkpoint, is_kept, .. } = self.barriers.remove(&first)?;
        if is_kept && is_checkpoint {
            self.checkpoint_metadata(step, first);
        }
        Some((who, is_kept))
    }

    /// Lets the metadata's lane follow the checkpoint that began with this mark.
    fn checkpoint_metadata(&mut self, step: &mut StepContext, checkpoint: WriteSequence) {
        // Metadata that has changed since waits for the next checkpoint.
        let metadata = self.layout.metadata();
        if metadata == FIRST_LANE || !self.get(metadata).has_changes_only_before(checkpoint) {
            return;
        }

        let was_applied = self.metadata_applied_after.is_some_and(|last| last < checkpoint);
        if was_applied {
            self.store_in(step, metadata, StoreOp::Checkpoint { clean: false });
        }
        self.owes_metadata_checkpoint = !was_applied;
    }

    /// Takes the log start offsets that the checkpoints of a round have made durable.
    pub fn take_kept_starts(&mut self, lane: LaneId, stored: &Stored) -> Vec<(LogId, Offset)> {
        let lane = self.get(lane);
        lane.take_checkpoint(stored)
            .map(|checkpoint| lane.take_starts(checkpoint))
            .unwrap_or_default()
    }

    /// Notes that the metadata log has records that are not applied yet.
    pub fn metadata_appended(&mut self) {
        self.metadata_applied_after = None;
    }

    /// Notes that the whole metadata log is applied.
    pub fn metadata_applied(&mut self) {
        self.metadata_applied_after.get_or_insert(self.last);
    }

    /// Returns true once if a checkpoint has left out metadata that is applied by now.
    pub fn take_owed_checkpoint(&mut self) -> bool {
        self.metadata_applied_after.is_some() && std::mem::take(&mut self.owes_metadata_checkpoint)
    }

    /// Stops watching the log that was moving, and sends what has waited for it.
    pub fn end_move(&mut self, step: &mut StepContext) {
        let Some(moving) = self.moving.take() else { return };

        for deferred in moving.pause.into_iter().flat_map(|pause| pause.deferred) {
            match deferred {
                Deferred::Order(order) => self.order(step, moving.log, order),
                Deferred::Checkpoint(coverage, who) => self.checkpoint(step, coverage, who),
                Deferred::Close { clean, who } => self.close(step, clean, who),
            }
        }
    }
}
