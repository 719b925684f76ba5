//! The periodic tasks of the replicas, and when each is due.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::LogId;
use quipu_protocol::time::Instant;

use crate::cleanup::checkpoint_state::Checkpoints;

/// The timers of the periodic tasks, and what has changed since they last ran.
#[derive(Debug, Default)]
pub(crate) struct PeriodicTasks {
    pub(crate) timers: BTreeSet<(Instant, PeriodicTask)>,
    pub(crate) checkpoints: Checkpoints,

    /// True if a high watermark has advanced since the high watermarks were last stored.
    pub(crate) marks_moved: bool,
    /// The last log that a task over all logs has handled, while the task is not finished.
    pub(crate) cursors: BTreeMap<PeriodicTask, LogId>,
    /// The time in the balancer's request, while its report is under way.
    pub(crate) usage_asked_at: Option<Instant>,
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
    /// When unassigned logs may be removed. It repeats while there are any.
    Collection,
}

impl PeriodicTasks {
    /// Returns when the next task is due.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }

    pub(crate) fn due(&mut self, now: Instant) -> Option<PeriodicTask> {
        let (at, task) = *self.timers.first()?;
        (at <= now && self.timers.remove(&(at, task))).then_some(task)
    }

    /// Runs a task in a moment, instead of after its period.
    pub(crate) fn run_soon(&mut self, now: Instant, task: PeriodicTask) {
        self.timers.retain(|(_, other)| *other != task);
        self.again(now.after_ms(1), task);
    }

    pub(crate) fn again(&mut self, at: Instant, task: PeriodicTask) {
        self.timers.insert((at, task));
    }
}
