//! Reads the wall clock before each input, and stores the time that it has skipped.

use bytes::Bytes;
use quipu_metadata::Metadata;
use quipu_protocol::time::{ClockStep, DAY_MS};
use quipu_step::step_context::StepContext;
use quipu_storage::ops::{StateFile, StoreOp};

use crate::Replicas;

impl Replicas {
    /// Tells a step of the machine about a recent step of the wall clock, which the other brokers agree with.
    #[inline]
    pub fn watch_clock(&mut self, metadata: &Metadata, step: &mut StepContext) {
        if !step.is_clock_trusted {
            step.clock_step = None;
            return;
        }

        let clock = &mut self.clock_steps;
        let limit_ms = metadata.config().cluster.clock_offset_ms;
        if clock.read(step.now, limit_ms, metadata.is_alone()).is_some_and(|by_ms| by_ms > 0) {
            warn(step, clock.step);
        }

        step.clock_step = Some(clock.step);
        step.is_clock_trusted = clock.step.skipped_ms == 0;

        if clock.stored != clock.step && metadata.is_ready() {
            clock.stored = clock.step;
            let contents = (clock.step.skipped_ms > 0).then(|| encode(clock.step));
            self.lanes.store(step, StoreOp::Remember(StateFile::ClockStep, contents));
        }
    }
}

fn encode(step: ClockStep) -> Bytes {
    postcard::to_stdvec(&step).expect("plain values always encode").into()
}

#[cold]
fn warn(step: &mut StepContext, clock_step: ClockStep) {
    let ClockStep { skipped_ms, at } = clock_step;
    let left_ms = at.0.saturating_add(skipped_ms.min(DAY_MS)).saturating_sub(step.now.wall.0);

    step.warn(format!(
        "the clock has skipped {} s, by a step or while this broker did not run. That time ages no \
         records, offsets or producers for the next {} s. If the clock is wrong, set it before then",
        skipped_ms / 1000,
        left_ms / 1000
    ));
}
