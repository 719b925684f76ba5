//! Timing the disk. A disk that completes nothing for `quipu.disk.timeout.ms` is stalled.
//!
//! The stall ends once the disk has written a checkpoint in less than that time. A disk that needs
//! longer for every sync therefore stays stalled, and its broker does not leave and join the
//! cluster with each of them.

use std::time::Duration;

use crate::broker::Broker;
use crate::broker::step_context::StepContext;
use crate::ids::{LaneId, WriteSequence};
use crate::storage::lanes::RECORDS_LANE;
use crate::storage::ops::StoreOp;
use crate::time::Instant;

impl Broker {
    /// Returns since when the disk owes a result: of the round of writes under way, or of the
    /// oldest read.
    fn disk_busy_since(&self) -> Option<Instant> {
        [self.logs.lanes.busy_since(), self.coordinators.loads.oldest()].into_iter().flatten().min()
    }

    /// Returns for how long the disk has owed a result.
    pub(crate) fn disk_busy_for(&self, now: Instant) -> Duration {
        self.disk_busy_since().map_or(Duration::ZERO, |since| now.since(since))
    }

    /// Returns whether an operation is overdue right now.
    pub(crate) fn disk_hangs(&self, now: Instant) -> bool {
        self.disk_busy_for(now) >= self.cluster.config.disk_timeout
    }

    /// Returns by how much this broker's own disk may have delayed its followers.
    pub(crate) fn disk_delay(&self, now: Instant) -> Duration {
        self.disk_busy_for(now) + self.logs.stall.slowest(now)
    }

    /// Returns when the disk counts as stalled, unless it completes something first.
    pub(crate) fn disk_stalls_at(&self) -> Option<Instant> {
        let since =
            self.disk_busy_since().filter(|_| !self.logs.stall.is_stalled() && !self.is_dead())?;
        Some(since + self.cluster.config.disk_timeout)
    }

    /// Acts on an operation that is overdue.
    pub(crate) fn time_disk(&mut self, step: &mut StepContext) {
        self.resign_if_only_this_disk_hangs(step);

        let now = step.now.mono;
        if self.disk_stalls_at().is_none_or(|at| now < at) {
            return;
        }

        self.logs.stall.since = self.disk_busy_since();
        let outlook = match self.cluster.is_alone() {
            true => "Nothing is acknowledged until it does",
            false => "Brokers whose disks work take over its partitions",
        };
        step.warn(format!(
            "the disk is stalled: it has not completed an operation for {} ms \
             (quipu.disk.timeout.ms). {outlook}. Check the volume of the data directory",
            self.disk_busy_for(now).as_millis()
        ));
    }

    /// Notes that a lane has completed the operations up to `done`.
    pub(crate) fn round_ended(
        &mut self,
        step: &mut StepContext,
        lane: LaneId,
        done: WriteSequence,
    ) {
        let now = step.now.mono;
        let began = self.logs.lanes.end_round(now, lane, done, self.cluster.bounds.round_bytes);

        if let Some((_, sent_at)) =
            self.logs.stall.test.take_if(|(mark, _)| lane == RECORDS_LANE && *mark <= done)
            && now.since(sent_at) < self.cluster.config.disk_timeout
            && !self.disk_hangs(now)
        {
            self.end_stall(step);
        }
        self.disk_responded(step, began);
    }

    /// Notes that the disk has completed a round of writes or a read that began at `began`.
    pub(crate) fn disk_responded(&mut self, step: &mut StepContext, began: Instant) {
        let now = step.now.mono;
        let took = now.since(began);
        if took >= self.logs.stall.slowest(now) {
            self.logs.stall.slowest = took;
            self.logs.stall.slowest_until = now + self.cluster.config.cluster.lag_max;
        }

        // The answers of leaders were dropped meanwhile. They still are, while another operation is
        // overdue.
        if took >= self.cluster.config.disk_timeout && !self.disk_hangs(now) {
            self.replication.asking.values_mut().for_each(|asking| asking.disconnected());
        }
    }

    /// Tests a stalled disk that owes nothing overdue any more, unless a test is under way.
    pub(crate) fn test_stalled_disk(&mut self, step: &mut StepContext) {
        let now = step.now.mono;
        if !self.logs.stall.is_stalled() || self.logs.stall.test.is_some() || self.disk_hangs(now) {
            return;
        }

        // A broker that is starting or stopping serves nothing, and writes no checkpoints of its
        // own accord.
        if !self.logs.is_ready() {
            return self.end_stall(step);
        }
        let mark = self.logs.lanes.store(step, StoreOp::Checkpoint { clean: false });
        self.logs.stall.test = Some((mark, now));
    }

    fn end_stall(&mut self, step: &mut StepContext) {
        let Some(since) = self.logs.stall.since.take() else { return };
        let stalled_ms = step.now.mono.since(since).as_millis();
        step.info(format!("the disk works again; it was stalled for {stalled_ms} ms"));
    }
}
