//! Watching the free space in the log directories. Each round of writes measures it. Below the
//! reserve, produce requests are refused and there may be no more rounds, so a timer asks for empty
//! ones.

use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogDirId, LogId};
use quipu_protocol::time::Instant;
use quipu_step::step_context::StepContext;

use crate::Replicas;

/// How often the space is measured while it is below the reserve, in milliseconds.
pub(crate) const MEASURE_MS: i64 = 1_000;

impl Replicas {
    /// Handles a new measurement: logs when the space crosses the reserve, and sets the timer while
    /// it is below.
    pub(crate) fn watch_space(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        id: LogDirId,
    ) {
        let are_several = self.dirs.are_several();
        let dir = self.dirs.get_mut(id);
        dir.has_refused = false;

        let low = dir.is_low(metadata.config());
        let was_low = std::mem::replace(&mut dir.was_low, low);

        let disk =
            || if are_several { format!("the disk of {}", dir.path) } else { "the disk".into() };
        if low && !was_low {
            step.warn(format!(
                "{} is nearly full: {} bytes are free, {} are kept in reserve \
                 (quipu.disk.reserve.bytes). Produce requests are refused until there is space; \
                 clients can still read and delete",
                disk(),
                dir.free,
                metadata.config().disk_reserve_bytes
            ));
        } else if was_low && !low {
            step.info(format!("there is space on {} again: {} bytes are free", disk(), dir.free));
        }

        if low {
            self.dirs.measure_at.get_or_insert(step.now.mono.after_ms(MEASURE_MS));
        }
    }

    /// Has the space in the directory of a log measured soon, although nothing may be written there.
    pub(crate) fn measure_again(&mut self, now: Instant, log: LogId) {
        let dir = self.lanes.placements.dir_of(log);

        self.dirs.get_mut(dir).has_refused = true;
        self.dirs.measure_at.get_or_insert(now.after_ms(MEASURE_MS / 2));
    }

    /// Starts an empty round in each directory whose space is due to be measured.
    pub(crate) fn measure_space(&mut self, metadata: &Metadata, step: &mut StepContext) {
        if self.dirs.measure_at.take_if(|at| *at <= step.now.mono).is_none() || !metadata.is_ready()
        {
            return;
        }

        for (dir, _) in self.dirs.online().filter(|(_, dir)| dir.was_low || dir.has_refused) {
            self.lanes.probe(step, dir);
        }
    }

    /// Returns whether every directory that is online has less space free than the reserve.
    #[inline]
    pub(crate) fn disk_is_low(&self, metadata: &Metadata) -> bool {
        self.dirs.online().all(|(_, dir)| dir.is_low(metadata.config()))
    }

    /// Returns the logs in the directories that have less space free than the reserve.
    pub(crate) fn logs_without_space(&self, metadata: &Metadata) -> Vec<LogId> {
        let low = self.dirs.online().filter(|(_, dir)| dir.is_low(metadata.config()));
        let in_dir = |(dir, _)| self.lanes.placements.iter().filter(move |(_, at)| at.dir == dir);

        low.flat_map(in_dir).map(|(log, _)| log).collect()
    }
}
