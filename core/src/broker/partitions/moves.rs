//! Moving logs between directories: which move runs, and how it ends (KIP-113).
//!
//! ```text
//! target stored ──► copy while the log grows ──► pause ──► copy the rest ──► checkpoint
//!               ──► new placement stored ──► remove the old files, resume in the new directory
//! ```
//!
//! No rename is atomic across disks, so the stored placement decides which files count. It changes
//! only while both directories have the same log, durably. `move_copy.rs` does the copying.

use crate::broker::interface::Effect;
use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::deletions::Deletion;
use crate::broker::partitions::lane_order::MovingLog;
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::move_state::{Move, Stage};
use crate::broker::step_context::StepContext;
use crate::ids::{LogDirId, LogId};
use crate::storage::ops::StoreOp;
use crate::storage::placement::Placement;

/// The delay before the next move after a log could not be copied, in milliseconds.
const RETRY_MS: i64 = 200;

/// A move is given up after so many copies have failed.
const MAX_FAILURES: u32 = 3;

/// Lets a log move to a directory. Its own directory cancels a move.
pub(crate) fn request(logs: &mut Logs, step: &mut StepContext, log: LogId, to: LogDirId) {
    let Some(placement) = logs.lanes.placements.get(log) else { return };
    if placement.target.unwrap_or(placement.dir) == to {
        return;
    }

    // A move that is switching has its new directory already, and ends by itself.
    if !is_switching(logs, log) {
        cancel(logs, step, log);
    }

    let target = Some(to).filter(|to| *to != placement.dir);
    let former = logs.lanes.placements.get(log).and_then(|now| now.former);
    logs.lanes.placements.set(log, Placement { target, former, ..placement });

    logs.moves.queue.retain(|(queued, _)| *queued != log);
    if target.is_some() {
        logs.moves.push(log);
    }
}

fn is_switching(logs: &Logs, log: LogId) -> bool {
    let current = logs.moves.current.as_ref();
    current.is_some_and(|current| current.log == log && matches!(current.stage, Stage::Switching))
}

/// Ends the move of a log, and removes its copy. A move that is switching may be cancelled only if
/// its log is removed.
pub(super) fn cancel(logs: &mut Logs, step: &mut StepContext, log: LogId) {
    logs.moves.queue.retain(|(queued, _)| *queued != log);

    if logs.moves.is_copying(log) {
        abandon(logs, step, None);
    }
}

/// Gives up the copy, and resumes the log in its old directory with this target. Returns the move.
fn abandon(logs: &mut Logs, step: &mut StepContext, target: Option<LogDirId>) -> Option<Move> {
    let current = logs.moves.current.take()?;
    let Move { log, from, to, .. } = current;

    logs.lanes.placements.set(log, Placement { dir: from, target, former: Some(to) });

    // A log that is being removed has left its partition already.
    let is_damaged = logs.partitions.contains_key(&log) && !logs.seems_intact(log);
    if is_damaged || !logs.dirs.get(from).is_online() {
        keep_copy(logs, step, log, to);
    } else {
        logs.lanes.store_copy(step, log, to, Deletion::UnfinishedMove.of(log));
    }

    logs.lanes.end_move(step);
    Some(current)
}

/// Sets aside what a move has left in a directory, because the log itself cannot be read.
pub(super) fn keep_copy(logs: &mut Logs, step: &mut StepContext, log: LogId, dir: LogDirId) {
    step.warn(Subject::log(log).line(format!(
        "the log {log:?} in {} cannot be read, so the records that its move has left in {} are set \
         aside: see `quipu log list`",
        logs.dir_of(log).path,
        logs.dirs.get(dir).path
    )));
    logs.lanes.store_copy(step, log, dir, StoreOp::SetAside { log });
}

/// Begins the next move, if its log can be copied now.
pub(super) fn begin_next(metadata: &Metadata, logs: &mut Logs, step: &mut StepContext) {
    let Some(&(log, failures)) = logs.moves.queue.front() else { return };
    if !logs.lanes.placements.is_stored(log) {
        return;
    }

    logs.moves.queue.pop_front();
    let Some(Placement { dir: from, target: Some(to), .. }) = logs.lanes.placements.get(log) else {
        return;
    };
    if let Some(why) = obstacle(metadata, logs, log, to) {
        logs.lanes.placements.set(log, Placement { dir: from, target: None, former: Some(to) });
        return warn_given_up(logs, step, log, to, &why);
    }
    if !can_be_copied(logs, log) || logs.reports.would_hide_crash(log, to) {
        return retry_later(logs, step, log, failures);
    }

    let partition = &logs.partitions[&log];
    let create = StoreOp::Create {
        log,
        name: partition.topic.clone(),
        index_interval_bytes: metadata.topic_config(log.topic).index_interval_bytes,
        known_at: metadata.position(),
    };

    step.info(Subject::replica(partition).line(format!(
        "{}-{} begins to move to {}",
        partition.topic,
        log.partition,
        logs.dirs.get(to).path
    )));

    logs.moves.number += 1;
    logs.moves.current = Some(Move {
        log,
        from,
        to,
        failures,
        stage: Stage::Copying,
        next: partition.log.start(),
        copied: None,
        has_old_batches: false,
        reading: None,
        writing: 0,
    });
    logs.lanes.moving = Some(MovingLog { log, rewound_to: None, pause: None });
    logs.lanes.store_copy(step, log, to, create);
}

/// Returns why a log cannot move to a directory in this run.
pub(super) fn obstacle(
    metadata: &Metadata,
    logs: &Logs,
    log: LogId,
    to: LogDirId,
) -> Option<String> {
    let target = logs.dirs.get(to);
    let is_low = || target.is_low(metadata.config()).then(|| "that disk is nearly full".into());

    logs.partitions[&log].offline.clone().or_else(|| target.outage()).or_else(is_low)
}

/// Returns whether only appends, trims and truncations change the files of a log.
pub(super) fn can_be_copied(logs: &Logs, log: LogId) -> bool {
    let partition = &logs.partitions[&log];
    let is_compacted = logs.compactions.current.is_some_and(|current| current.log == log);

    !is_compacted && partition.copy.is_none() && partition.log.flushed() >= partition.log.start()
}

fn retry_later(logs: &mut Logs, step: &StepContext, log: LogId, failures: u32) {
    logs.moves.queue.push_back((log, failures));
    logs.moves.resumes = Some(step.now.mono.after_ms(RETRY_MS));
}

/// Removes the copy, and begins it again after the other moves.
pub(super) fn postpone(logs: &mut Logs, step: &mut StepContext) {
    let target = logs.moves.current.as_ref().map(|current| current.to);

    if let Some(Move { log, failures, .. }) = abandon(logs, step, target) {
        retry_later(logs, step, log, failures);
    }
}

/// Handles a copy that has failed. It begins again, unless that has happened too often.
pub(super) fn copy_failed(logs: &mut Logs, step: &mut StepContext, why: &str) {
    let Some(current) = &mut logs.moves.current else { return };

    current.failures += 1;
    if current.failures < MAX_FAILURES { postpone(logs, step) } else { give_up(logs, step, why) }
}

/// Ends the move under way. The log stays where it is.
pub(super) fn give_up(logs: &mut Logs, step: &mut StepContext, why: &str) {
    if let Some(Move { log, to, .. }) = abandon(logs, step, None) {
        warn_given_up(logs, step, log, to, why);
    }
}

fn warn_given_up(logs: &Logs, step: &mut StepContext, log: LogId, to: LogDirId, why: &str) {
    let partition = &logs.partitions[&log];

    step.warn(Subject::replica(partition).line(format!(
        "{}-{} stays in {}, and does not move to {}: {why}. Request the move again once that is \
         resolved",
        partition.topic,
        log.partition,
        logs.dir_of(log).path,
        logs.dirs.get(to).path
    )));
}

/// Handles a failed operation on a log. Its move cannot trust the files in either directory.
pub(super) fn write_failed(
    logs: &mut Logs,
    step: &mut StepContext,
    log: LogId,
    dir: LogDirId,
    why: &str,
) {
    let Some(current) = logs.moves.current.as_ref().filter(|current| current.log == log) else {
        return;
    };

    match current.stage {
        Stage::Switching => {}
        _ if dir == current.to => copy_failed(logs, step, why),
        Stage::Draining(_) if dir == current.from => copy_failed(logs, step, why),
        _ => {}
    }
}

/// Gives up the move under way if it needs a directory that has failed.
pub(super) fn dir_failed(logs: &mut Logs, step: &mut StepContext, dir: LogDirId) {
    let Some(current) = &logs.moves.current else { return };

    if [current.from, current.to].contains(&dir) && !matches!(current.stage, Stage::Switching) {
        give_up(logs, step, &logs.dirs.get(dir).outage().unwrap_or_default());
    }
}

/// Removes an incomplete copy before an orderly stop. The next start begins it again.
pub(crate) fn stop(logs: &mut Logs, step: &mut StepContext) {
    if logs.moves.current.as_ref().is_some_and(|current| !matches!(current.stage, Stage::Switching))
    {
        postpone(logs, step);
    }
    logs.moves.resumes = None;
}

/// Names the directory of the copy in the log's placement. The copy is complete and durable.
pub(super) fn switch(logs: &mut Logs) {
    let Some(current) = &mut logs.moves.current else { return };
    let Move { log, from, to, .. } = *current;

    current.stage = Stage::Switching;
    logs.lanes.placements.set(log, Placement { dir: to, target: None, former: Some(from) });
}

/// Completes the move under way if its new placement is stored.
pub(super) fn placements_stored(logs: &mut Logs, step: &mut StepContext) {
    let is_switched = |current: &mut Move| {
        matches!(current.stage, Stage::Switching) && logs.lanes.placements.is_stored(current.log)
    };
    let Some(Move { log, from, to, .. }) = logs.moves.current.take_if(is_switched) else { return };

    step.emit(Effect::Placed { log, dir: Some(to) });
    logs.lanes.get(logs.lanes.layout.of_log(from, log)).forget(log);
    logs.lanes.store_copy(step, log, from, Deletion::InOtherDirectory.of(log));
    logs.lanes.end_move(step);
    logs.trim_again(step, log);

    let partition = &logs.partitions[&log];
    step.info(Subject::replica(partition).line(format!(
        "{}-{} has moved from {} to {}",
        partition.topic,
        log.partition,
        logs.dirs.get(from).path,
        logs.dirs.get(to).path
    )));
}

/// Takes back a switch whose placement has found no room. Returns the log.
pub(super) fn placements_failed(logs: &mut Logs, step: &mut StepContext) -> Option<LogId> {
    let log = logs.moves.current.as_ref().map(|current| current.log);
    let log = log.filter(|log| is_switching(logs, *log))?;

    logs.moves.queue.retain(|(queued, _)| *queued != log);
    give_up(logs, step, "the first log directory is full");
    Some(log)
}
