//! Periodic tasks: retention, checkpoints, expiry of producers and time-outs. Long tasks run in
//! slices.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::coordinators::taken_back;
use crate::broker::logs::Logs;
use crate::broker::partitions::checkpoints::Checkpoints;
use crate::broker::start::Phase;
use crate::broker::step_context::StepContext;
use crate::ids::{LogId, Offset};
use crate::replica::log_copy::LogCopy;
use crate::storage::ops::StoreOp;
use crate::time::{Instant, Timestamp};
use crate::wire::Response;
use crate::wire::error::ErrorCode;

/// The timers of the periodic tasks, and what has changed since they last ran.
#[derive(Debug, Default)]
pub(super) struct PeriodicTasks {
    timers: BTreeSet<(Instant, PeriodicTask)>,
    pub(super) checkpoints: Checkpoints,
    snapshot_bytes: u64,
    /// True if a high watermark has advanced since the high watermarks were last stored.
    marks_moved: bool,
    /// The last log that a task over all logs has handled, while the task is not finished.
    cursors: BTreeMap<PeriodicTask, LogId>,
}

/// A periodic task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PeriodicTask {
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
}

impl PeriodicTasks {
    /// Counts the bytes that are appended to the metadata log.
    pub(super) fn metadata_appended(&mut self, bytes: usize) {
        self.snapshot_bytes += bytes as u64;
    }

    /// Restarts the count of bytes after a snapshot of the current metadata.
    pub(super) fn snapshot_made(&mut self) {
        self.snapshot_bytes = 0;
    }

    /// Notes that a high watermark has advanced.
    pub(super) fn mark_moved(&mut self) {
        self.marks_moved = true;
    }

    /// Returns when the next task is due.
    pub(super) fn next(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }

    fn due(&mut self, now: Instant) -> Option<PeriodicTask> {
        let (at, task) = *self.timers.first()?;
        (at <= now && self.timers.remove(&(at, task))).then_some(task)
    }

    /// Looks for logs to compact at once, because the last one is done.
    pub(super) fn compact_soon(&mut self, now: Instant) {
        self.timers.retain(|(_, task)| *task != PeriodicTask::Compaction);
        self.again(now.after_ms(1), PeriodicTask::Compaction);
    }

    fn again(&mut self, at: Instant, task: PeriodicTask) {
        self.timers.insert((at, task));
    }
}

impl Cluster {
    fn period_ms(&self, task: PeriodicTask) -> i64 {
        match task {
            PeriodicTask::Retention => self.config.retention_check_interval_ms,
            PeriodicTask::Checkpoint => self.config.checkpoint_interval_ms,
            PeriodicTask::ExpireProducers => self.config.producer_expiration_check_ms,
            PeriodicTask::Followers => {
                (self.config.cluster.lag_max.as_millis() as i64 / 2).min(500)
            }
            PeriodicTask::Leaders => self.config.cluster.balance_ms,
            PeriodicTask::HighWatermarks => self.config.cluster.keep_marks_ms,
            PeriodicTask::Compaction => self.config.cleaner.backoff_ms,
            PeriodicTask::CompactionReports => self.config.cleaner.backoff_ms.clamp(250, 15_000),
        }
        .max(1)
    }

    /// Stores a snapshot of the metadata if enough was written since the last one.
    pub(super) fn keep_snapshot_when_much(&mut self, logs: &mut Logs, step: &mut StepContext) {
        if logs.tasks.snapshot_bytes >= self.config.snapshot_bytes {
            if self.is_alone() {
                logs.keep_snapshot(self, step)
            } else {
                self.keep_own_snapshot(logs, step)
            }
        }
    }
}

impl Logs {
    /// Starts the timers.
    pub(super) fn begin_upkeep(&mut self, cluster: &Cluster, step: &mut StepContext) {
        let shared: &[PeriodicTask] = match cluster.is_alone() {
            true => &[],
            false => &[
                PeriodicTask::Followers,
                PeriodicTask::Leaders,
                PeriodicTask::HighWatermarks,
                PeriodicTask::CompactionReports,
            ],
        };
        let all = [
            PeriodicTask::Retention,
            PeriodicTask::Checkpoint,
            PeriodicTask::ExpireProducers,
            PeriodicTask::Compaction,
        ];
        for task in all.iter().chain(shared) {
            self.tasks.again(step.now.mono.after_ms(cluster.period_ms(*task)), *task);
        }
    }

    /// Stores the high watermarks if any has advanced: after a restart, the log must not be
    /// truncated below them. A standalone broker does not need this, since everything on its disk
    /// is committed.
    pub(super) fn keep_high_watermarks(&mut self, cluster: &Cluster, step: &mut StepContext) {
        if cluster.is_alone() || !std::mem::take(&mut self.tasks.marks_moved) {
            return;
        }
        // A start would find the outdated log of a copy that is incomplete.
        let logs = self
            .partitions
            .values()
            .map(|p| p.copy.as_ref().and_then(LogCopy::outdated).unwrap_or(&p.log));

        let mut marks = self.marks.clone();
        for log in logs.filter(|log| log.id() != LogId::METADATA) {
            let mark = marks.entry(log.id()).or_default();
            *mark = log.high_watermark().max(*mark);
        }

        self.lanes.store(step, StoreOp::HighWatermarks { marks: marks.into_iter().collect() });
    }

    fn expire_producers(&mut self, cluster: &Cluster, now: Timestamp, log: LogId) {
        let before = Timestamp(now.0.saturating_sub(cluster.config.producer_expiration_ms));
        if let Some(partition) = self.partitions.get_mut(&log)
            && partition.log.expire_producers(before) > 0
        {
            self.tasks.checkpoints.producers_expired(log);
        }
    }

    /// Stores the metadata image of a standalone broker as a snapshot, and trims the metadata log
    /// up to it.
    pub(super) fn keep_snapshot(&mut self, cluster: &Cluster, step: &mut StepContext) {
        let (at, epoch) = cluster.controller.position();
        let metadata = self.partitions.get_mut(&LogId::METADATA).expect("the metadata log is open");
        if at <= metadata.log.start() || at == Offset(0) {
            return;
        }
        let bytes = cluster.image().encode().into();
        self.lanes.store(step, StoreOp::Snapshot { log: LogId::METADATA, at, epoch, bytes });
        metadata.log.raise_start(at);
        metadata.log.trim_tail(&mut self.tails);
        self.lanes.store(step, StoreOp::Trim { log: LogId::METADATA, start: at });
        self.tasks.snapshot_made();
    }

    /// Completes a response that has timed out. Responses to produce and DeleteRecords requests
    /// name the partitions that timed out. Clients of a coordinator are told to retry (Kafka:
    /// `CoordinatorOperationExceptionHelper`), and a coordinator sends its markers again. Nothing
    /// else has a deadline.
    fn timed_out(&self, cluster: &Cluster, mut response: Response) -> Option<Response> {
        if let Response::Produce(produce) = &mut response {
            for topic in &mut produce.responses {
                for slot in &mut topic.partition_responses {
                    let log = cluster
                        .log_of(&topic.name, slot.index)
                        .ok()
                        .and_then(|log| self.partitions.get(&log));
                    let missing = log.is_none_or(|p| p.log.high_watermark().0 <= slot.base_offset);
                    if slot.error_code == ErrorCode::NONE && missing {
                        slot.error_code = ErrorCode::REQUEST_TIMED_OUT;
                        slot.error_message =
                            Some("the record was appended, but not committed in time".into());
                        slot.base_offset = -1;
                    }
                }
            }
        } else if let Response::DeleteRecords(deletion) = &mut response {
            self.deletion_timed_out(cluster, deletion);
        } else {
            return taken_back(response, ErrorCode::COORDINATOR_NOT_AVAILABLE);
        }
        Some(response)
    }
}

impl Broker {
    /// Handles everything that is due.
    pub(super) fn wake(&mut self, step: &mut StepContext) {
        if matches!(self.logs.phase, Phase::Found { .. }) {
            return self.begin(step);
        }
        self.time_disk(step);
        self.cluster.end_grace(step.now.mono);

        if self.cluster.next_quorum_deadline().is_some_and(|at| at <= step.now.mono) {
            self.drive_quorum(step, |quorum, now, log, out| quorum.tick(now, log, out));
        }
        if !self.cluster.is_alone() {
            self.wake_member(step);
            // This broker's own heartbeat or registration counts before silent brokers are fenced.
            self.settle_queues(step);
            self.cluster.wake_active(&mut self.logs, step);
            self.cluster.wake_forwards(step);
        }
        self.logs.retry_truncations(step);
        self.logs.measure_space(step);
        self.logs.failing.forget_old(step.now.mono);
        self.retry_shard_loads(step);
        self.logs.resume_compaction(step);
        self.answer_overdue(step);
        self.wake_shares(step);
        if !self.logs.is_ready() {
            return self.logs.tasks.timers.clear();
        }
        while let Some(task) = self.logs.tasks.due(step.now.mono) {
            let more = self.task(step, task);
            let wait = if more { 1 } else { self.cluster.period_ms(task) };
            self.logs.tasks.again(step.now.mono.after_ms(wait), task);
        }
        self.wake_groups(step);
        self.wake_transactions(step);
        self.wake_broker_requests(step);
        self.wake_unverified_writes(step);
    }

    /// Answers the requests that have waited as long as they may.
    fn answer_overdue(&mut self, step: &mut StepContext) {
        while let Some(pending) = self.waiting.answers.expired(step.now.mono) {
            let key = pending.response.key();
            match self.logs.timed_out(&self.cluster, pending.response) {
                Some(response) => step.reply(pending.to, response),
                None => step.close(
                    pending.to.conn,
                    format!("a {} request was not answered in time", key.name()),
                ),
            }
        }
        while let Some(id) = self.waiting.fetches.expired(step.now.mono) {
            self.waiting.answer_fetch_now(&self.cluster, &mut self.logs, step, id);
        }
    }

    /// Runs a task, or a slice of it. Returns whether there is more to do.
    fn task(&mut self, step: &mut StepContext, task: PeriodicTask) -> bool {
        match task {
            PeriodicTask::Checkpoint => {
                self.cluster.checkpoint(&mut self.logs, step);
                return false;
            }
            PeriodicTask::Leaders => return self.cluster.look_at_leaders(&mut self.logs, step),
            PeriodicTask::HighWatermarks => {
                self.logs.keep_high_watermarks(&self.cluster, step);
                return false;
            }
            PeriodicTask::Followers
            | PeriodicTask::Retention
            | PeriodicTask::ExpireProducers
            | PeriodicTask::Compaction
            | PeriodicTask::CompactionReports => {}
        }
        let from = self.logs.tasks.cursors.remove(&task);
        let after = from.map_or(std::ops::Bound::Unbounded, std::ops::Bound::Excluded);
        let rest = (after, std::ops::Bound::Unbounded);
        let at_once = self.cluster.bounds.logs_per_wake;
        let slice: Vec<LogId> = match task {
            PeriodicTask::Followers => self.replication.watched(rest).take(at_once).collect(),
            _ => self.logs.partitions.range(rest).map(|(log, _)| *log).take(at_once).collect(),
        };
        for log in &slice {
            match task {
                PeriodicTask::Followers => self.logs.touched.extend([*log]),
                PeriodicTask::Retention => self.logs.retain(&self.cluster, step, *log),
                PeriodicTask::Compaction => {
                    self.logs.consider_compaction(&self.cluster, step, *log)
                }
                PeriodicTask::CompactionReports => self.logs.finish_copy(step, *log),
                _ if self.cluster.clock_is_trusted(step.now) => {
                    self.logs.expire_producers(&self.cluster, step.now.wall, *log)
                }
                _ => {}
            }
        }
        if task == PeriodicTask::CompactionReports {
            self.cluster.report_compactions(&self.logs, step, &slice);
        }
        let more = slice.len() == at_once;
        if let Some(last) = slice.last().filter(|_| more) {
            self.logs.tasks.cursors.insert(task, *last);
        } else if task == PeriodicTask::Compaction {
            self.logs.begin_compaction(&self.cluster, step);
        }
        more
    }
}
