//! Retries of truncations that found the disk full, including restarts of a log: even a truncation
//! has to write a new recovery point. Each is retried after a while and not at once, since the disk
//! may stay full for long.

use quipu_protocol::ids::LogId;
use quipu_step::step_context::StepContext;

use crate::Replicas;
use crate::cleanup::deletions::Deletion;
use crate::replica::Replica;

/// The delay before a retry, in milliseconds. Each retry that finds no room logs a line.
const AGAIN_MS: i64 = 1_000;

/// Truncates a log on disk whose appends were undone in memory. Unless it `had_more` records, it was
/// the truncation itself that found no room, and that is retried later.
pub(crate) fn truncate_refused(
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    had_more: bool,
) {
    if had_more {
        return truncate_on_disk(replicas, step, log);
    }

    // Operations that fail until then do not postpone the retry.
    replicas.truncate_retries.entry(log).or_insert(step.now.mono.after_ms(AGAIN_MS));
}

/// Truncates the logs whose retry is due.
pub(crate) fn retry_truncations(replicas: &mut Replicas, step: &mut StepContext) {
    let now = step.now.mono;
    let due = replicas.truncate_retries.extract_if(.., |_, at| *at <= now).map(|(log, _)| log);
    for log in due.collect::<Vec<_>>() {
        let is_offline = replicas.get(log).is_some_and(Replica::is_offline);
        let Some(open) = replicas.log(log).filter(|_| !is_offline) else {
            continue;
        };

        let end = open.end();
        // Anything that was appended since then is refused by the disk, which causes a
        // truncation at once.
        if end == open.flushed().max(open.high_watermark()) {
            truncate_on_disk(replicas, step, log);
        }
    }
}

/// Truncates a log on disk to its end in memory.
pub(crate) fn truncate_on_disk(replicas: &mut Replicas, step: &mut StepContext, log: LogId) {
    let Some(open) = replicas.log(log) else { return };
    let end = open.end();
    let truncations = open.truncations();
    let op = Deletion::NotStored(end).of(log);

    // For a log that could not restart, this does it. For any other log, the truncation does
    // not show that all of it is on disk, as that of a follower does (`truncate_follower`): records
    // that found no room may be committed by others, and stay in this log for them, without
    // being on this disk.
    if open.flushed() < open.start() {
        replicas.lanes.append(step, op, end, truncations);
    } else {
        replicas.lanes.store(step, op);
    }
}
