//! The rounds of writes of a broker. Appends may be written and synced while earlier ones are being
//! synced, and these syncs end in any order.
//!
//! With costs, a lane overlaps its rounds as the real one would on such a disk. Without, it does so
//! at random.

use std::time::Duration;

use quipu_core::broker::Broker;
use quipu_protocol::ids::LaneId;
use quipu_step::interface::Input;
use quipu_storage::error::LogDirFailure;
use quipu_storage::ops::{StoreOp, Stored};
use quipu_storage::round_pipeline::{NextRound, RoundNumber};
use quipu_storage::sync_depth::MOST_SYNCS;
use quipu_storage::written_round::WrittenRound;

use super::{Around, Server};
use crate::claims::load::syncs_in_series;
use crate::coverage::sometimes;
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

    /// Begins the rounds and syncs that each lane has room for.
    pub(super) fn begin_rounds(&mut self, queue: &mut EventQueue<Event>) {
        let Some(layout) = self.broker().map(Broker::lanes) else { return };

        for id in layout.lanes() {
            while self.begin_round(queue, id).is_some() {}
            self.begin_syncs(queue, id);
        }
    }

    /// Appends may be written at once, and synced later. Returns `None` if the lane must wait.
    fn begin_round(&mut self, queue: &mut EventQueue<Event>, id: LaneId) -> Option<()> {
        let next = self.next_round(id)?;
        let lane = self.process.as_mut()?.lanes.get_mut(&id)?;
        let now = queue.now();

        match next {
            NextRound::Wait => return None,
            NextRound::Run(length) => {
                lane.round = Some(lane.queue.drain(..length).collect());
                lane.timing.last_begin = now;

                let takes = self.draw_round_us();
                self.plan(queue, takes, ServerEvent::RoundDone(id));
            }
            NextRound::Write(appends) => {
                let spacing_us = lane.timing.depth.spacing().as_micros() as u64;
                let pause_us = (lane.timing.last_begin + spacing_us).saturating_sub(now);
                if pause_us > 0 && !lane.pipeline.is_empty() && lane.timing.depth.depth() > 1 {
                    lane.timing.is_paused = true;
                    self.plan(queue, pause_us, ServerEvent::PauseEnded(id));
                    return None;
                }

                let written = self.disk.written_bytes();
                self.disk.set_clock(self.clock.at(now).wall);
                lane.write_ahead(appends);
                lane.continue_early_sync(&self.disk, self.overlap_rng.percent(50));
                lane.timing.last_begin = now;

                if let Some(costs) = &self.costs {
                    let bytes = self.disk.written_bytes() - written;
                    let takes = transfer_us(bytes, costs.disk_bytes_per_s[self.id]);
                    lane.timing.written_at = lane.timing.written_at.max(now) + takes;
                }
                self.begin_syncs(queue, id);
            }
        }
        Some(())
    }

    fn next_round(&mut self, id: LaneId) -> Option<NextRound> {
        let process = self.process.as_mut()?;
        let lane = process.lanes.get_mut(&id)?;
        if lane.queue.is_empty() || lane.is_running() || lane.timing.is_paused {
            return None;
        }

        let depth = match self.costs {
            Some(_) => lane.timing.depth.depth(),
            None if lane.pipeline.is_empty() && self.overlap_rng.percent(50) => 1,
            None => 1 + self.overlap_rng.below(MOST_SYNCS as u64) as usize,
        };

        let round_bytes = process.broker.round_bytes();
        lane.store.set_round_bytes(round_bytes);
        Some(lane.pipeline.next_round(&lane.store, &lane.queue, round_bytes, depth))
    }

    fn begin_syncs(&mut self, queue: &mut EventQueue<Event>, id: LaneId) {
        while let Some(lane) = self.process.as_mut().and_then(|it| it.lanes.get_mut(&id))
            && let Some(sync) = lane.pipeline.begin_sync()
        {
            let number = sync.number;
            let transfer_us = lane.timing.written_at.saturating_sub(queue.now());
            lane.syncs.insert(number, (sync, queue.now()));

            let sync_us = self.costs.as_ref().map_or(0, |costs| costs.sync_us);
            let takes = self.draw_round_us() + transfer_us + sync_us;
            self.plan(queue, takes, ServerEvent::SyncDone(id, number));
        }
    }

    fn draw_round_us(&mut self) -> u64 {
        self.disk_speed.round_us / 2 + self.rng.below(self.disk_speed.round_us)
    }

    pub(super) fn pause_ended(&mut self, queue: &mut EventQueue<Event>, id: LaneId) {
        if let Some(lane) = self.process.as_mut().and_then(|it| it.lanes.get_mut(&id)) {
            lane.timing.is_paused = false;
            self.begin_rounds(queue);
        }
    }

    /// Syncs one of the rounds that overlap.
    pub(super) fn sync_done(&mut self, around: &mut Around<'_>, id: LaneId, number: RoundNumber) {
        let Some(lane) = self.process.as_mut().and_then(|it| it.lanes.get_mut(&id)) else { return };
        let Some((sync, began)) = lane.syncs.remove(&number) else { return };
        let now = around.queue.now();
        self.disk.set_clock(self.clock.at(now).wall);

        let synced = sync.written.and_then(WrittenRound::sync_files);
        if lane.syncs.keys().any(|other| *other < number) {
            sometimes("round: synced before an earlier one");
        }
        if synced.is_err() && !lane.syncs.is_empty() {
            sometimes("round: failed while others are synced");
        }

        lane.pipeline.end_sync(number, synced);
        if sync.is_journaled && self.costs.is_some() {
            lane.timing.depth.measure(Duration::from_micros(now - began));
        }

        match lane.take_result() {
            Some(result) => self.report_round(around, id, result),
            None if self.disk.is_down() => {}
            None => self.begin_rounds(around.queue),
        }
    }

    /// Executes and syncs a round, or ends the time that this has cost.
    pub(super) fn round_done(&mut self, around: &mut Around<'_>, id: LaneId) {
        let Some(lane) = self.process.as_mut().and_then(|it| it.lanes.get_mut(&id)) else { return };
        let now = around.queue.now();
        self.disk.set_clock(self.clock.at(now).wall);

        if let Some(result) = lane.finished.take() {
            if lane.store.was_small() {
                lane.timing.depth.measure(Duration::from_micros(now - lane.timing.last_begin));
            }
            return self.report_round(around, id, result);
        }

        let Some(mut round) = lane.round.take() else { return };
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

        let syncs = self.disk.syncs() - syncs;
        if self.work.is_some() {
            around.watch.check(syncs_in_series::CLAIM, syncs_in_series::check(syncs, allowed));
        }
        let cost_us = self.costs.as_ref().map_or(0, |costs| {
            let bytes = self.disk.written_bytes() - written;
            syncs * costs.sync_us + transfer_us(bytes, costs.disk_bytes_per_s[self.id])
        });

        // An early sync may end before the next round, or any time later.
        lane.continue_early_sync(&self.disk, self.overlap_rng.percent(50));

        if cost_us > 0 {
            lane.finished = Some(result);
            self.plan(around.queue, cost_us, ServerEvent::RoundDone(id));
        } else {
            self.report_round(around, id, result);
        }
    }

    fn report_round(
        &mut self,
        around: &mut Around<'_>,
        lane: LaneId,
        result: Result<Stored, LogDirFailure>,
    ) {
        self.look_for_betrayal(around.watch);
        if self.disk.is_down() {
            // The machine stopped during the round. The world notices that by itself.
            return;
        }

        self.step(around, [Input::Stored { lane, result }]);
        self.resume_clients(around);
    }

    /// Reports lost and misdirected writes to the claims, before the broker considers them done.
    pub(super) fn look_for_betrayal(&self, watch: &mut Watch) {
        if self.disk.has_betrayed() {
            watch.damage(self.id);
        }
    }
}
