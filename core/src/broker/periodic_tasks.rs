//! Periodic tasks: retention, checkpoints, compaction and the expiry of producers. Long tasks run
//! in slices.

use crate::broker::controller::leader_balance;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::checkpoint_progress::Stage;
use crate::broker::partitions::lane::Completion;
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::task_schedule::PeriodicTask;
use crate::broker::partitions::usage_reports;
use crate::broker::partitions::{compaction_reports, kept_records};
use crate::broker::parts::Parts;
use crate::broker::step_context::StepContext;
use crate::ids::LogId;
use crate::time::Timestamp;

/// Starts the timers.
pub(crate) fn start_timers(metadata: &Metadata, logs: &mut Logs, step: &mut StepContext) {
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
        logs.tasks.again(step.now.mono.after_ms(period_ms(metadata, *task)), *task);
    }
    kept_records::watch_kept(logs, step.now.mono);
}

/// Begins a checkpoint early if much was appended. While a checkpoint that has many logs to
/// handle is under way, only the recovery point advances.
#[inline]
pub(crate) fn checkpoint_when_much(
    metadata: &Metadata,
    metadata_log: &mut MetadataLog,
    logs: &mut Logs,
    step: &mut StepContext,
) {
    if logs.tasks.checkpoints.bytes < metadata.bounds().checkpoint_bytes as u64 || !logs.is_ready()
    {
        return;
    }

    match logs.tasks.checkpoints.step {
        Stage::None => checkpoint(metadata, metadata_log, logs, step),
        Stage::Tidying(_) => logs.move_recovery_point(step, Completion::Nothing),
        Stage::Moving => {}
    }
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
        PeriodicTask::KeptRecords => kept_records::CHECK_MS,
    }
    .max(1)
}

fn expire_producers(metadata: &Metadata, logs: &mut Logs, now: Timestamp, log: LogId) {
    let before = Timestamp(now.0.saturating_sub(metadata.config().producer_expiration_ms));
    let Some(partition) = logs.partitions.get_mut(&log) else { return };

    if let Some(id) = partition.log.producers().last_idle(before) {
        logs.forgotten.raise(log, id.0.saturating_add(1));
    }
    if partition.log.expire_producers(before) > 0 {
        logs.tasks.checkpoints.producers_expired(log);
    }
}

/// Runs a task, or a slice of it. Returns whether there is more to do.
fn run(parts: &mut Parts, step: &mut StepContext, task: PeriodicTask) -> bool {
    let Parts { metadata, metadata_log, controller, lifecycle, logs, replication, .. } = parts;

    match task {
        PeriodicTask::Checkpoint => {
            checkpoint(metadata, metadata_log, logs, step);
            return false;
        }
        PeriodicTask::Leaders => {
            return leader_balance::look_at_leaders(metadata, controller, logs, step);
        }
        PeriodicTask::HighWatermarks => {
            logs.keep_high_watermarks(metadata, step);
            return false;
        }
        PeriodicTask::KeptRecords => {
            kept_records::list_kept(logs, step);
            return false;
        }
        // A replica joins the ISR only once its log start is stored. It may have been trimmed while it
        // led, or on a full disk.
        PeriodicTask::Followers if logs.lanes.has_trims() => logs.tasks.checkpoints.ask_for_one(),
        PeriodicTask::Followers
        | PeriodicTask::Retention
        | PeriodicTask::ExpireProducers
        | PeriodicTask::Compaction
        | PeriodicTask::CompactionReports
        | PeriodicTask::UsageReport => {}
    }

    let from = logs.tasks.cursors.remove(&task);
    let after = from.map_or(std::ops::Bound::Unbounded, std::ops::Bound::Excluded);
    let rest = (after, std::ops::Bound::Unbounded);
    let at_once = metadata.bounds().logs_per_wake;
    let slice: Vec<LogId> = match task {
        PeriodicTask::Followers => replication.watched(rest).take(at_once).collect(),
        _ => logs.partitions.range(rest).map(|(log, _)| *log).take(at_once).collect(),
    };

    for log in &slice {
        match task {
            PeriodicTask::Followers => logs.touched.extend([*log]),
            PeriodicTask::Retention => logs.retain(metadata, lifecycle, step, *log),
            PeriodicTask::Compaction => logs.consider_compaction(metadata, step, *log),
            PeriodicTask::CompactionReports => logs.finish_copy(metadata, step, *log),
            PeriodicTask::UsageReport => {}
            _ if lifecycle.clock_is_trusted(metadata, step.now) => {
                expire_producers(metadata, logs, step.now.wall, *log)
            }
            _ => {}
        }
    }

    if task == PeriodicTask::CompactionReports {
        compaction_reports::report_compactions(
            metadata,
            metadata_log,
            lifecycle,
            logs,
            step,
            &slice,
        );
    }

    let more = slice.len() == at_once;
    if task == PeriodicTask::UsageReport {
        usage_reports::report(metadata, metadata_log, logs, step, &slice, !more);
    }

    if let Some(last) = slice.last().filter(|_| more) {
        logs.tasks.cursors.insert(task, *last);
    } else if task == PeriodicTask::Compaction {
        logs.begin_compaction(metadata, lifecycle, step);
    }

    more
}

/// Runs the tasks that are due, or a slice of each.
pub(crate) fn run_due(parts: &mut Parts, step: &mut StepContext) {
    if !parts.logs.is_ready() {
        return parts.logs.tasks.timers.clear();
    }

    while let Some(task) = parts.logs.tasks.due(step.now.mono) {
        let has_more = run(parts, step, task);
        if !has_more && task == PeriodicTask::UsageReport {
            continue;
        }

        let wait_ms = if has_more { 1 } else { period_ms(&parts.metadata, task) };
        parts.logs.tasks.again(step.now.mono.after_ms(wait_ms), task);
    }
}

/// Begins a checkpoint, if anything was appended since the last one or a log start offset is
/// not stored yet.
fn checkpoint(
    metadata: &Metadata,
    metadata_log: &mut MetadataLog,
    logs: &mut Logs,
    step: &mut StepContext,
) {
    if logs.tasks.checkpoints.step != Stage::None
        || logs.tasks.checkpoints.busy.is_empty() && !logs.lanes.has_trims()
    {
        return;
    }

    metadata_log::snapshots::keep_snapshot_when_much(metadata, metadata_log, logs, step);
    logs.checkpoint_next_logs(step);
}
