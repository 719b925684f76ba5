//! The rounds of writes of a broker. Sometimes appends are written while earlier ones are being
//! synced, as the real broker does under load.

use quipu_core::broker::Broker;
use quipu_core::broker::interface::Input;
use quipu_core::ids::LaneId;
use quipu_core::storage::early_sync::EarlySync;
use quipu_core::storage::lanes::round_length;
use quipu_core::storage::ops::StoreOp;

use super::{Around, Server};
use crate::claims::load::syncs_in_series;
use crate::plan::costs::transfer_us;
use crate::watch::Watch;
use crate::world::event::{Event, ServerEvent};
use crate::world::event_queue::EventQueue;
use crate::world::lane::Lane;

impl Server {
    /// Returns whether the disk is in the middle of a round of writes.
    pub fn is_writing(&self) -> bool {
        self.process.iter().flat_map(|process| process.lanes.values()).any(Lane::is_writing)
    }

    /// Lets the disk finish the rounds in progress, or continue until a planned crash.
    pub fn finish_round(&mut self) {
        self.process
            .iter_mut()
            .flat_map(|process| process.lanes.values_mut())
            .for_each(Lane::finish_round);
    }

    /// Starts a round in each lane that has operations and no round in progress.
    pub(super) fn begin_rounds(&mut self, queue: &mut EventQueue<Event>) {
        let Some(layout) = self.broker().map(Broker::lanes) else { return };

        layout.lanes().for_each(|id| self.begin_round(queue, id));
    }

    /// Appends may be written at once, and synced when the round ends.
    fn begin_round(&mut self, queue: &mut EventQueue<Event>, id: LaneId) {
        let Some(process) = &mut self.process else { return };
        let Some(lane) = process.lanes.get_mut(&id) else { return };
        if lane.queue.is_empty() || lane.round.is_some() || lane.finished.is_some() {
            return;
        }

        lane.store.set_round_bytes(process.broker.round_bytes());
        let length = round_length(&lane.queue, process.broker.round_bytes());

        // Costs are charged round by round.
        let appends =
            if self.costs.is_some() { 0 } else { lane.store.overlapping(&lane.queue[..length]) };
        let is_first = lane.written.is_none();
        if appends > 0 && (!is_first || self.overlap_rng.percent(50)) {
            self.disk.set_clock(self.clock.at(queue.now()).wall);
            lane.write_ahead(appends);
        } else if is_first {
            lane.round = Some(lane.queue.drain(..length).collect());
        }
        if is_first {
            self.plan_round(queue, id);
        }
    }

    fn plan_round(&mut self, queue: &mut EventQueue<Event>, id: LaneId) {
        let takes = self.disk_speed.round_us / 2 + self.rng.below(self.disk_speed.round_us);
        self.plan(queue, takes, ServerEvent::RoundDone(id));
    }

    pub(super) fn round_done(&mut self, around: &mut Around<'_>, id: LaneId) {
        let Some(process) = &mut self.process else { return };
        let Some(lane) = process.lanes.get_mut(&id) else { return };
        self.disk.set_clock(self.clock.at(around.queue.now()).wall);
        let mut cost_us = 0;

        let result = if let Some(finished) = lane.finished.take() {
            finished
        } else if let Some(written) = lane.written.take() {
            lane.written = lane.written_next.take();
            written.and_then(|written| written.sync())
        } else if let Some(mut round) = lane.round.take() {
            let checkpoints = round
                .iter()
                .any(|(_, op)| matches!(op, StoreOp::Tidy { .. } | StoreOp::Checkpoint { .. }));
            match self.crash_in_checkpoint.take_if(|_| checkpoints) {
                Some((operations, false)) => self.disk.crash_after(operations),
                Some((syncs, true)) => self.disk.crash_in_sync(syncs),
                None => {}
            }

            let (syncs, written) = (self.disk.syncs(), self.disk.written_bytes());
            lane.finished_bytes = round.iter().map(|(_, op)| op.weight()).sum();
            let allowed = syncs_in_series::allowed(&round);
            let result = lane.store.run(&mut round);

            if self.work.is_some() {
                around.watch.check(
                    syncs_in_series::CLAIM,
                    syncs_in_series::check(self.disk.syncs() - syncs, allowed),
                );
            }
            if let Some(costs) = &self.costs {
                cost_us = (self.disk.syncs() - syncs) * costs.sync_us
                    + transfer_us(
                        self.disk.written_bytes() - written,
                        costs.disk_bytes_per_s[self.id],
                    );
            }

            // An early sync may end before the next round, or any time later.
            lane.early
                .take_if(|_| self.overlap_rng.percent(50))
                .into_iter()
                .for_each(EarlySync::run);
            lane.early = lane.store.early_sync().or(lane.early.take());
            result
        } else {
            return;
        };

        if cost_us > 0 {
            lane.finished = Some(result);
            return self.plan(around.queue, cost_us, ServerEvent::RoundDone(id));
        }

        let more = lane.written.is_some();
        self.look_for_betrayal(around.watch);
        if self.disk.is_down() {
            // The machine stopped during the round. The world notices that by itself.
            return;
        }
        if more {
            self.plan_round(around.queue, id);
        }
        self.step(around, [Input::Stored { lane: id, result }]);
        self.resume_clients(around);
    }

    /// Reports lost and misdirected writes to the claims, before the broker considers them done.
    pub(super) fn look_for_betrayal(&self, watch: &mut Watch) {
        if self.disk.has_betrayed() {
            watch.damage(self.id);
        }
    }
}
