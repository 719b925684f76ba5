//! Retries of truncations that found the disk full, including restarts of a log: even a truncation
//! has to write a new recovery point. Each is retried after a while and not at once, since the disk
//! may stay full for long.

use crate::broker::partitions::deletions::Deletion;
use crate::broker::partitions::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::ids::LogId;
use crate::time::Instant;

/// The delay before a retry, in milliseconds. Each retry that finds no room logs a line.
const AGAIN_MS: i64 = 1_000;

/// Schedules a retry for a log that is truncated in memory, while the disk has no room to do
/// the same.
pub(crate) fn retry_truncation_later(logs: &mut Logs, now: Instant, log: LogId) {
    // Operations that fail until then do not postpone the retry.
    logs.truncate_retries.0.entry(log).or_insert(now.after_ms(AGAIN_MS));
}

/// Truncates the logs whose retry is due.
pub(crate) fn retry_truncations(logs: &mut Logs, step: &mut StepContext) {
    let now = step.now.mono;
    let due = logs.truncate_retries.0.extract_if(.., |_, at| *at <= now).map(|(log, _)| log);
    for log in due.collect::<Vec<_>>() {
        let Some(partition) = logs.partitions.get(&log).filter(|p| p.offline.is_none()) else {
            continue;
        };

        let end = partition.log.end();
        // Anything that was appended since then is refused by the disk, which causes a
        // truncation at once.
        if end == partition.log.flushed().max(partition.log.high_watermark()) {
            truncate_on_disk(logs, step, log);
        }
    }
}

/// Truncates a log on disk to its end in memory.
pub(crate) fn truncate_on_disk(logs: &mut Logs, step: &mut StepContext, log: LogId) {
    let Some(partition) = logs.partitions.get(&log) else { return };
    let end = partition.log.end();
    let truncations = partition.log.truncations();
    let op = Deletion::NotStored(end).of(log);

    // For a log that could not restart, this does it. For any other log, the truncation does
    // not show that all of it is on disk, as that of a follower does (`truncate_follower`): records
    // that found no room may be committed by others, and stay in this log for them, without
    // being on this disk.
    if partition.log.flushed() < partition.log.start() {
        logs.lanes.append(step, op, end, truncations);
    } else {
        logs.lanes.store(step, op);
    }
}
