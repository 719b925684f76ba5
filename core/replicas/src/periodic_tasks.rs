//! Periodic tasks: retention, checkpoints, compaction and the expiry of producers. Long tasks run
//! in slices.

use std::ops::Bound;

use quipu_metadata::Metadata;
use quipu_protocol::ids::LogId;
use quipu_protocol::time::{Instant, Timestamp};
use quipu_step::step_context::StepContext;

use crate::Replicas;
use crate::cleanup::checkpoint_state::Stage;
use crate::cleanup::{collector, compaction_reports, kept_records};
use crate::completion::Completion;
use crate::disks::usage_reports;
use crate::events::Event;
use crate::task_timers::PeriodicTask;

/// Starts the timers.
pub(crate) fn start_timers(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext) {
    let shared: &[PeriodicTask] = match metadata.is_alone() {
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
        replicas.tasks.again(step.now.mono.after_ms(period_ms(metadata, *task)), *task);
    }
    kept_records::watch_kept(replicas, step.now.mono);
}

fn period_ms(metadata: &Metadata, task: PeriodicTask) -> i64 {
    match task {
        PeriodicTask::Retention => metadata.config().retention_check_interval_ms,
        PeriodicTask::Checkpoint => metadata.config().checkpoint_interval_ms,
        PeriodicTask::ExpireProducers => metadata.config().producer_expiration_check_ms,
        PeriodicTask::Followers => {
            (metadata.config().cluster.lag_max.as_millis() as i64 / 2).min(500)
        }
        PeriodicTask::Leaders => metadata.config().cluster.balance_ms,
        PeriodicTask::HighWatermarks => metadata.config().cluster.keep_marks_ms,
        PeriodicTask::Compaction => metadata.config().cleaner.backoff_ms,
        PeriodicTask::CompactionReports => metadata.config().cleaner.backoff_ms.clamp(250, 15_000),
        PeriodicTask::UsageReport => 0,
        PeriodicTask::Collection => metadata.config().cluster.heartbeat_ms,
        PeriodicTask::KeptRecords => kept_records::CHECK_MS,
    }
    .max(1)
}

fn expire_producers(metadata: &Metadata, replicas: &mut Replicas, now: Timestamp, log: LogId) {
    let before = Timestamp(now.0.saturating_sub(metadata.config().producer_expiration_ms));
    let Some(partition) = replicas.partitions.get_mut(&log) else { return };

    if let Some(id) = partition.log.producers().last_idle(before) {
        partition.forgotten.raise(id.0.saturating_add(1));
    }
    if partition.log.expire_producers(before) > 0 {
        replicas.tasks.checkpoints.producers_expired(log);
    }
}

/// Returns the logs that a task handles next.
fn next_slice(replicas: &mut Replicas, task: PeriodicTask, at_once: usize) -> Vec<LogId> {
    let after = replicas.tasks.cursors.remove(&task).map_or(Bound::Unbounded, Bound::Excluded);
    let rest = (after, Bound::Unbounded);

    match task {
        PeriodicTask::Followers => {
            replicas.replication.watched.range(rest).copied().take(at_once).collect()
        }
        PeriodicTask::Collection => {
            replicas.unassigned.range(rest).map(|(log, _)| *log).take(at_once).collect()
        }
        _ => replicas.partitions.range(rest).map(|(log, _)| *log).take(at_once).collect(),
    }
}

/// Runs a task, or a slice of it. Returns whether there is more to do.
fn run(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    task: PeriodicTask,
) -> bool {
    match task {
        PeriodicTask::Checkpoint => {
            replicas.tasks.checkpoints.has_interval_ended = true;
            replicas.want_checkpoint();
            return false;
        }
        PeriodicTask::Leaders => {
            replicas.events.push_back(Event::LeadersDue);
            return false;
        }
        PeriodicTask::HighWatermarks => {
            replicas.keep_high_watermarks(metadata, step);
            return false;
        }
        PeriodicTask::KeptRecords => {
            kept_records::list_kept(replicas, step);
            return false;
        }
        // A replica joins the ISR only once its log start is stored. It may have been trimmed while it
        // led, or on a full disk.
        PeriodicTask::Followers if replicas.lanes.has_trims() => {
            replicas.tasks.checkpoints.ask_for_one()
        }
        PeriodicTask::Followers
        | PeriodicTask::Retention
        | PeriodicTask::ExpireProducers
        | PeriodicTask::Compaction
        | PeriodicTask::CompactionReports
        | PeriodicTask::Collection
        | PeriodicTask::UsageReport => {}
    }

    let at_once = metadata.bounds().logs_per_wake;
    let slice = next_slice(replicas, task, at_once);

    for log in &slice {
        match task {
            PeriodicTask::Followers => replicas.touched.extend([*log]),
            PeriodicTask::Retention => replicas.retain(metadata, step, *log),
            PeriodicTask::Compaction => replicas.consider_compaction(metadata, step, *log),
            PeriodicTask::CompactionReports => replicas.finish_copy(metadata, step, *log),
            PeriodicTask::UsageReport | PeriodicTask::Collection => {}
            _ if step.is_clock_trusted => expire_producers(metadata, replicas, step.now.wall, *log),
            _ => {}
        }
    }

    if task == PeriodicTask::Collection {
        collector::collect(metadata, replicas, step, &slice);
    }
    if task == PeriodicTask::CompactionReports {
        compaction_reports::report_compactions(metadata, replicas, &slice);
    }

    let more = slice.len() == at_once;
    if task == PeriodicTask::UsageReport {
        usage_reports::report(metadata, replicas, step, &slice, !more);
    }

    if let Some(last) = slice.last().filter(|_| more) {
        replicas.tasks.cursors.insert(task, *last);
    } else if task == PeriodicTask::Compaction {
        replicas.begin_compaction(metadata, step);
    }

    more
}

impl Replicas {
    /// Runs the next task that is due, or a slice of it. Returns false if none is due.
    pub fn run_next_task(&mut self, metadata: &Metadata, step: &mut StepContext) -> bool {
        if !metadata.is_ready() {
            self.tasks.timers.clear();
        }
        let Some(task) = self.tasks.due(step.now.mono) else { return false };

        let has_more = run(metadata, self, step, task);
        let repeats = match task {
            PeriodicTask::UsageReport => false,
            PeriodicTask::Collection => !self.unassigned.is_empty(),
            _ => true,
        };
        if has_more || repeats {
            let wait_ms = if has_more { 1 } else { period_ms(metadata, task) };
            self.tasks.again(step.now.mono.after_ms(wait_ms), task);
        }
        true
    }

    /// Has [`Event::LeadersDue`] follow in a moment, instead of after its period.
    pub fn repeat_leaders_due(&mut self, now: Instant) {
        self.tasks.run_soon(now, PeriodicTask::Leaders);
    }

    /// Asks for a checkpoint early if much was appended. While one that has many logs to handle is
    /// under way, only the recovery point advances.
    #[inline]
    pub fn checkpoint_if_much_was_appended(&mut self, metadata: &Metadata, step: &mut StepContext) {
        if self.tasks.checkpoints.bytes < metadata.bounds().checkpoint_bytes as u64
            || !metadata.is_ready()
        {
            return;
        }

        match self.tasks.checkpoints.step {
            Stage::None => self.want_checkpoint(),
            Stage::Tidying(_) => self.move_recovery_point(step, Completion::Nothing),
            Stage::Moving => {}
        }
    }

    /// Asks for a checkpoint, if anything was appended since the last one or a log start offset is not stored yet.
    fn want_checkpoint(&mut self) {
        let has_changes = !self.tasks.checkpoints.busy.is_empty() || self.lanes.has_trims();

        if has_changes && self.tasks.checkpoints.step == Stage::None {
            self.events.push_back(Event::CheckpointDue);
        }
    }
}
