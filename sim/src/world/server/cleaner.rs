//! The log cleaner of a broker: it works beside the rounds of writes, and its steps take as long as reads.

use quipu_core::broker::door::Input;
use quipu_core::storage::compaction::progress::{CleanerOrder, Progress};

use super::{Around, Server};
use crate::world::event::{Event, ServerEvent};
use crate::world::event_queue::EventQueue;

/// The additional time that a slow cleaner takes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CleanerDelays {
    /// For each step.
    pub(crate) step_ms: u64,
    /// For handing over a segment that merges several.
    pub(crate) merge_ms: u64,
}

impl Server {
    pub(super) fn plan_cleaning(&mut self, queue: &mut EventQueue<Event>, order: CleanerOrder) {
        let Some(process) = &mut self.process else { return };
        assert!(process.cleaning.replace(order).is_none(), "the cleaner does one step at a time");
        let takes = self.disk_speed.read_us / 2 + self.rng.below(self.disk_speed.read_us);
        self.plan(queue, takes + self.cleaner_delays.step_ms * 1000, ServerEvent::Cleaned);
    }

    /// Lets the cleaner do a step beside the rounds of writes, or hand over the result of its last one.
    pub(super) fn cleaned(&mut self, around: &mut Around<'_>) {
        let Some(process) = &mut self.process else { return };
        if let Some(progress) = process.merged.take() {
            return self.step(around, [Input::Cleaned { result: Ok(progress) }]);
        }

        let Some(order) = process.cleaning.take() else { return };
        self.disk.set_clock(self.clock.at(around.queue.now()).wall);
        let result = process.cleaner.run(order);
        if matches!(result, Ok(Progress::Cleaned { .. })) {
            self.compacted_at = around.queue.now();
        }
        if self.disk.is_down() {
            return;
        }

        let merges = matches!(&result, Ok(Progress::Cleaned { segment, .. }) if segment.replaces.len() > 1);
        if merges && self.cleaner_delays.merge_ms > 0 {
            process.merged = result.ok();
            self.plan(around.queue, self.cleaner_delays.merge_ms * 1000, ServerEvent::Cleaned);
        } else {
            self.step(around, [Input::Cleaned { result }]);
        }
    }
}
