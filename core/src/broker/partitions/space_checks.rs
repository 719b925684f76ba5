//! Watching the free space on the disk. Each round of writes measures it. Below the reserve,
//! produce requests are refused and there may be no more rounds, so a timer asks for empty ones.

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::storage::ops::StoreOp;

/// How often the space is measured while it is below the reserve, in milliseconds.
const MEASURE_MS: i64 = 1_000;

impl Logs {
    /// Handles a new measurement: logs when the space crosses the reserve, and sets the timer while
    /// it is below.
    pub(crate) fn watch_space(&mut self, metadata: &Metadata, step: &mut StepContext) {
        let low = self.disk_is_low(metadata);
        if low && !self.space.was_low {
            step.warn(format!(
                "the disk is nearly full: {} bytes are free, {} are kept in reserve \
                 (quipu.disk.reserve.bytes). Produce requests are refused until there is space; \
                 clients can still read and delete",
                self.space.free,
                metadata.config().disk_reserve_bytes
            ));
        } else if self.space.was_low && !low {
            step.info(format!(
                "there is space on the disk again: {} bytes are free",
                self.space.free
            ));
        }

        self.space.was_low = low;
        self.space.measure_at = low.then(|| step.now.mono.after_ms(MEASURE_MS));
    }

    /// Starts an empty round if the space is due to be measured.
    pub(crate) fn measure_space(&mut self, step: &mut StepContext) {
        if self.space.measure_at.take_if(|at| *at <= step.now.mono).is_some() && self.is_ready() {
            self.lanes.store(step, StoreOp::Tidy { logs: Vec::new() });
        }
    }

    /// Returns whether less space is free than the reserve.
    pub(crate) fn disk_is_low(&self, metadata: &Metadata) -> bool {
        self.space.free < metadata.config().disk_reserve_bytes
    }
}
