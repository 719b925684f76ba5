//! When the periodic tasks are due, and what has changed since they last ran.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::partitions::checkpoint_progress::Checkpoints;
use crate::ids::LogId;
use crate::time::Instant;

/// The timers of the periodic tasks, and what has changed since they last ran.
#[derive(Debug, Default)]
pub(crate) struct PeriodicTasks {
    pub(crate) timers: BTreeSet<(Instant, PeriodicTask)>,
    pub(crate) checkpoints: Checkpoints,
    pub(crate) snapshot_bytes: u64,
    /// True if a high watermark has advanced since the high watermarks were last stored.
    pub(super) marks_moved: bool,
    /// The last log that a task over all logs has handled, while the task is not finished.
    pub(crate) cursors: BTreeMap<PeriodicTask, LogId>,
    /// The time in the balancer's request, while its report is under way.
    pub(super) usage_asked_at: Option<Instant>,
}

/// A periodic task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PeriodicTask {
    /// When records may exceed the retention time or size of their topic.
    Retention,
    /// When the recovery point should advance.
    Checkpoint,
    /// When idempotent producers may have expired.
    ExpireProducers,
    /// When followers may lag.
    Followers,
    /// When partitions may be led by a replica that is not the preferred one.
    Leaders,
    /// When the high watermarks should be stored.
    HighWatermarks,
    /// When logs may need to be compacted.
    Compaction,
    /// When the active controller should learn how far logs are compacted, and copies of outdated
    /// logs may be finished.
    CompactionReports,
    /// When the balancer has asked for the sizes of the logs. It does not repeat by itself.
    UsageReport,
    /// When an operator may have removed records that are set aside.
    KeptRecords,
}

impl PeriodicTasks {
    /// Counts the bytes that are appended to the metadata log.
    pub(super) fn metadata_appended(&mut self, bytes: usize) {
        self.snapshot_bytes += bytes as u64;
    }

    /// Restarts the count of bytes after a snapshot of the current metadata.
    pub(crate) fn snapshot_made(&mut self) {
        self.snapshot_bytes = 0;
    }

    /// Notes that a high watermark has advanced.
    pub(super) fn mark_moved(&mut self) {
        self.marks_moved = true;
    }

    /// Returns when the next task is due.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }

    pub(crate) fn due(&mut self, now: Instant) -> Option<PeriodicTask> {
        let (at, task) = *self.timers.first()?;
        (at <= now && self.timers.remove(&(at, task))).then_some(task)
    }

    /// Looks for logs to compact at once, because the last one is done.
    pub(super) fn compact_soon(&mut self, now: Instant) {
        self.timers.retain(|(_, task)| *task != PeriodicTask::Compaction);
        self.again(now.after_ms(1), PeriodicTask::Compaction);
    }

    pub(crate) fn again(&mut self, at: Instant, task: PeriodicTask) {
        self.timers.insert((at, task));
    }
}
