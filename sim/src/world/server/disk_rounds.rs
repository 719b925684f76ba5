//! The rounds of writes of a broker. Sometimes appends are written while earlier ones are being synced, as the real
//! broker does under load.

use std::mem;

use quipu_core::broker::door::Input;
use quipu_core::ids::LaneId;
use quipu_core::storage::early_sync::EarlySync;
use quipu_core::storage::ops::StoreOp;
use quipu_core::storage::written_round::joined;

use super::{Around, Server};
use crate::plan::costs::transfer_us;
use crate::watch::Watch;
use crate::world::event::{Event, ServerEvent};
use crate::world::event_queue::EventQueue;
use crate::world::process::{FinishedRound, Process};

impl Server {
    /// Returns whether the disk is in the middle of a round of writes.
    pub fn is_writing(&self) -> bool {
        self.process.as_ref().is_some_and(Process::is_writing)
    }

    /// Lets the disk finish the round in progress, or continue until a planned crash.
    pub fn finish_round(&mut self) {
        let Some(process) = &mut self.process else { return };
        if let Some(Ok(written)) = process.written.take() {
            let _ = written.sync();
        } else if let Some(mut round) = process.round.take() {
            let _ = process.store.run(&mut round);
        }
    }

    /// Starts a round with all queued disk operations, unless a round is in progress. Appends may be written at once,
    /// and synced when the round ends.
    pub(super) fn begin_round(&mut self, queue: &mut EventQueue<Event>) {
        let Some(process) = &mut self.process else { return };
        if process.queue.is_empty() || process.round.is_some() || process.finished.is_some() {
            return;
        }

        // Costs are charged round by round.
        let appends = if self.costs.is_some() { 0 } else { process.store.overlapping(&process.queue) };
        let is_first = process.written.is_none();
        if appends > 0 && (!is_first || self.overlap_rng.percent(50)) {
            self.disk.set_clock(self.clock.at(queue.now()).wall);
            process.write_ahead(appends);
        } else if is_first {
            process.round = Some(mem::take(&mut process.queue));
        }
        if is_first {
            self.plan_round(queue);
        }
    }

    fn plan_round(&mut self, queue: &mut EventQueue<Event>) {
        let takes = self.disk_speed.round_us / 2 + self.rng.below(self.disk_speed.round_us);
        self.plan(queue, takes, ServerEvent::RoundDone);
    }

    pub(super) fn round_done(&mut self, around: &mut Around<'_>) {
        let Some(process) = &mut self.process else { return };
        self.disk.set_clock(self.clock.at(around.queue.now()).wall);
        let mut cost_us = 0;
        let mut bytes = 0;

        let result = if let Some(finished) = process.finished.take() {
            finished.result
        } else if let Some(written) = process.written.take() {
            process.written = process.written_next.take();
            written.and_then(|written| written.sync())
        } else if let Some(mut round) = process.round.take() {
            let checkpoints =
                round.iter().any(|(_, op)| matches!(op, StoreOp::Tidy { .. } | StoreOp::Checkpoint { .. }));
            match self.crash_in_checkpoint.take_if(|_| checkpoints) {
                Some((operations, false)) => self.disk.crash_after(operations),
                Some((syncs, true)) => self.disk.crash_in_sync(syncs),
                None => {}
            }

            let (syncs, written) = (self.disk.syncs(), self.disk.written_bytes());
            bytes = round.iter().map(|(_, op)| op.weight()).sum();
            let result = process.store.run(&mut round);
            if let Some(costs) = &self.costs {
                cost_us = (self.disk.syncs() - syncs) * costs.sync_us
                    + transfer_us(self.disk.written_bytes() - written, costs.disk_bytes_per_s[self.id]);
            }

            // An early sync may end before the next round, or any time later.
            process.early.take_if(|_| self.overlap_rng.percent(50)).into_iter().for_each(EarlySync::run);
            process.early = process.store.early_sync().or(process.early.take());
            result
        } else {
            return;
        };

        if cost_us > 0 {
            process.finished = Some(FinishedRound { result, bytes });
            return self.plan(around.queue, cost_us, ServerEvent::RoundDone);
        }

        let more = process.written.is_some();
        self.look_for_betrayal(around.watch);
        if self.disk.is_down() {
            // The machine stopped during the round. The world notices that by itself.
            return;
        }
        if more {
            self.plan_round(around.queue);
        }
        self.step(around, [Input::Stored { lane: LaneId(0), result }]);
        self.resume_clients(around);
    }

    /// Reports lost and misdirected writes to the claims, before the broker considers them done.
    pub(super) fn look_for_betrayal(&self, watch: &mut Watch) {
        if self.disk.has_betrayed() {
            watch.damage(self.id);
        }
    }
}

impl Process {
    fn is_writing(&self) -> bool {
        self.round.is_some() || self.written.is_some() || self.finished.is_some()
    }

    /// Writes the first operations of the queue, which are appends.
    fn write_ahead(&mut self, appends: usize) {
        let rest = self.queue.split_off(appends);
        let written = self.store.write(&mut self.queue);
        self.queue = rest;
        match self.written {
            None => self.written = Some(written),
            Some(_) => self.written_next = Some(joined(self.written_next.take(), written)),
        }
    }
}
