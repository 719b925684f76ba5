//! The records that are set aside on this broker, for health and metrics.

use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::task_schedule::PeriodicTask;
use crate::broker::step_context::StepContext;
use crate::cluster::image::MetadataImage;
use crate::ids::{LogDirId, LogId};
use crate::storage::ops::{KeptRecords, StoreOp};
use crate::time::Instant;

/// How often the broker looks whether an operator has removed some, in milliseconds.
pub(crate) const CHECK_MS: i64 = 3_000;
/// The most paths of one kind that are named.
const SHOWN: usize = 20;

impl Logs {
    /// Takes a directory's list of what it has set aside.
    pub(crate) fn kept_listed(&mut self, now: Instant, dir: LogDirId, kept: &[KeptRecords]) {
        self.set_aside.insert(dir, kept.to_vec());
        self.watch_kept(now);
    }

    /// Schedules the next look, if anything is set aside.
    pub(crate) fn watch_kept(&mut self, now: Instant) {
        self.tasks.timers.retain(|(_, task)| *task != PeriodicTask::KeptRecords);
        if self.set_aside.values().any(|kept| !kept.is_empty()) {
            self.tasks.again(now.after_ms(CHECK_MS), PeriodicTask::KeptRecords);
        }
    }

    /// Asks the directories for their lists.
    pub(crate) fn list_kept(&mut self, step: &mut StepContext) {
        for (dir, _) in self.set_aside.iter().filter(|(_, kept)| !kept.is_empty()) {
            if self.dirs.get(*dir).is_online() && !self.stall.is_stalled() {
                self.lanes.store_in(step, self.lanes.layout.first_of(*dir), StoreOp::ListKept);
            }
        }
    }

    /// Returns the size of all that is set aside.
    pub(crate) fn kept_bytes(&self) -> u64 {
        self.set_aside.values().flatten().map(|kept| kept.bytes).sum()
    }

    /// Returns the paths of the logs that were set aside because nothing proves that the cluster
    /// has their records.
    pub(crate) fn unclaimed_logs(&self, image: &MetadataImage) -> Vec<String> {
        self.kept_paths(|kept| self.is_unclaimed(image, kept))
    }

    /// Returns the paths of all other records that are set aside. Ordinary crashes leave some.
    pub(crate) fn other_kept(&self, image: &MetadataImage) -> Vec<String> {
        self.kept_paths(|kept| !self.is_unclaimed(image, kept))
    }

    fn is_unclaimed(&self, image: &MetadataImage, kept: &KeptRecords) -> bool {
        let is_claimed = |log: LogId| {
            self.partitions.contains_key(&log) || image.safeguards().is_deleted(log.topic)
        };
        kept.is_whole_log && !kept.log.is_some_and(is_claimed)
    }

    fn kept_paths(&self, is_wanted: impl Fn(&KeptRecords) -> bool) -> Vec<String> {
        let all = self.set_aside.iter().flat_map(|(dir, all)| all.iter().map(|kept| (*dir, kept)));
        let wanted = all.filter(|(_, kept)| is_wanted(kept)).take(SHOWN);

        wanted.map(|(dir, kept)| format!("{}/{}", self.dirs.get(dir).path, kept.path)).collect()
    }
}
