//! Moving logs between directories: which move runs, and how it ends (KIP-113).
//!
//! ```text
//! target stored ──► copy while the log grows ──► pause ──► copy the rest ──► checkpoint
//!               ──► new placement stored ──► remove the old files, resume in the new directory
//! ```
//!
//! No rename is atomic across disks, so the stored placement decides which files count. It changes
//! only while both directories have the same log, durably. `move_copy.rs` does the copying.

use quipu_lanes::order::MovingLog;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogDirId, LogId};
use quipu_step::interface::Effect;
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::StoreOp;
use quipu_storage::placement::Placement;

use crate::Replicas;
use crate::cleanup::deletions::Deletion;
use crate::disks::move_state::{Move, Stage};

/// The delay before the next move after a log could not be copied, in milliseconds.
const RETRY_MS: i64 = 200;

/// A move is given up after so many copies have failed.
const MAX_FAILURES: u32 = 3;

/// Lets a log move to a directory. Its own directory cancels a move.
pub(crate) fn request(replicas: &mut Replicas, step: &mut StepContext, log: LogId, to: LogDirId) {
    let Some(placement) = replicas.lanes.placements.get(log) else { return };
    if placement.target.unwrap_or(placement.dir) == to {
        return;
    }

    // A move that is switching has its new directory already, and ends by itself.
    if !replicas.moves.of(log).is_some_and(Move::is_switching) {
        cancel(replicas, step, log);
    }

    let target = Some(to).filter(|to| *to != placement.dir);
    let former = replicas.lanes.placements.get(log).and_then(|now| now.former);
    replicas.lanes.placements.set(log, Placement { target, former, ..placement });

    replicas.moves.queue.retain(|(queued, _)| *queued != log);
    if target.is_some() {
        replicas.moves.push(log);
    }
}

/// Ends the move of a log, and removes its copy. A move that is switching may be cancelled only if
/// its log is removed.
pub(crate) fn cancel(replicas: &mut Replicas, step: &mut StepContext, log: LogId) {
    replicas.moves.queue.retain(|(queued, _)| *queued != log);

    if replicas.moves.is_copying(log) {
        abandon(replicas, step, None);
    }
}

/// Gives up the copy, and resumes the log in its old directory with this target. Returns the move.
fn abandon(
    replicas: &mut Replicas,
    step: &mut StepContext,
    target: Option<LogDirId>,
) -> Option<Move> {
    let current = replicas.moves.current.take()?;
    let Move { log, from, to, .. } = current;

    replicas.lanes.placements.set(log, Placement { dir: from, target, former: Some(to) });

    // A log that is being removed has left its partition already.
    let is_damaged = replicas.partitions.contains_key(&log) && !replicas.seems_intact(log);
    if is_damaged || !replicas.dirs.get(from).is_online() {
        keep_copy(replicas, step, log, to);
    } else {
        replicas.lanes.store_copy(step, log, to, Deletion::UnfinishedMove.of(log));
    }

    replicas.lanes.end_move(step);
    Some(current)
}

/// Sets aside what a move has left in a directory, because the log itself cannot be read.
pub(crate) fn keep_copy(
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    dir: LogDirId,
) {
    step.warn(Subject::log(log).line(format!(
        "the log {log:?} in {} cannot be read, so the records that its move has left in {} are set \
         aside: see `quipu log list`",
        replicas.dir_of(log).path,
        replicas.dirs.get(dir).path
    )));
    replicas.lanes.store_copy(step, log, dir, StoreOp::SetAside { log });
}

/// Begins the next move, if its log can be copied now.
pub(crate) fn begin_next(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext) {
    let Some(&(log, failures)) = replicas.moves.queue.front() else { return };
    if !replicas.lanes.placements.is_stored(log) {
        return;
    }

    replicas.moves.queue.pop_front();
    let Some(Placement { dir: from, target: Some(to), .. }) = replicas.lanes.placements.get(log)
    else {
        return;
    };
    if let Some(why) = obstacle(metadata, replicas, log, to) {
        replicas.lanes.placements.set(log, Placement { dir: from, target: None, former: Some(to) });
        return warn_given_up(replicas, step, log, to, &why);
    }
    if !can_be_copied(replicas, log) || replicas.would_hide_crash(log, to) {
        return retry_later(replicas, step, log, failures);
    }

    let partition = &replicas.partitions[&log];
    let create = StoreOp::Create {
        log,
        name: partition.topic.clone(),
        index_interval_bytes: metadata.topic_config(log.topic).index_interval_bytes,
        known_at: metadata.position(),
    };

    step.info(
        partition.line(format!("{partition} begins to move to {}", replicas.dirs.get(to).path)),
    );

    replicas.moves.number += 1;
    replicas.moves.current = Some(Move {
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
    replicas.lanes.moving = Some(MovingLog::new(log));
    replicas.lanes.store_copy(step, log, to, create);
}

/// Returns why a log cannot move to a directory in this run.
pub(crate) fn obstacle(
    metadata: &Metadata,
    replicas: &Replicas,
    log: LogId,
    to: LogDirId,
) -> Option<String> {
    let target = replicas.dirs.get(to);
    let is_low = || target.is_low(metadata.config()).then(|| "that disk is nearly full".into());

    replicas.partitions[&log]
        .condition
        .why_offline()
        .map(str::to_owned)
        .or_else(|| target.outage())
        .or_else(is_low)
}

/// Returns whether only appends, trims and truncations change the files of a log.
pub(crate) fn can_be_copied(replicas: &Replicas, log: LogId) -> bool {
    let partition = &replicas.partitions[&log];
    let is_compacted = replicas.compactions.current.is_some_and(|current| current.log == log);

    !is_compacted && partition.copy.is_none() && partition.log.flushed() >= partition.log.start()
}

fn retry_later(replicas: &mut Replicas, step: &StepContext, log: LogId, failures: u32) {
    replicas.moves.queue.push_back((log, failures));
    replicas.moves.resumes = Some(step.now.mono.after_ms(RETRY_MS));
}

/// Removes the copy, and begins it again after the other moves.
pub(crate) fn postpone(replicas: &mut Replicas, step: &mut StepContext) {
    let target = replicas.moves.current.as_ref().map(|current| current.to);

    if let Some(Move { log, failures, .. }) = abandon(replicas, step, target) {
        retry_later(replicas, step, log, failures);
    }
}

/// Handles a copy that has failed. It begins again, unless that has happened too often.
pub(crate) fn copy_failed(replicas: &mut Replicas, step: &mut StepContext, why: &str) {
    let Some(current) = &mut replicas.moves.current else { return };

    current.failures += 1;
    if current.failures < MAX_FAILURES {
        postpone(replicas, step)
    } else {
        give_up(replicas, step, why)
    }
}

/// Ends the move under way. The log stays where it is.
pub(crate) fn give_up(replicas: &mut Replicas, step: &mut StepContext, why: &str) {
    if let Some(Move { log, to, .. }) = abandon(replicas, step, None) {
        warn_given_up(replicas, step, log, to, why);
    }
}

fn warn_given_up(replicas: &Replicas, step: &mut StepContext, log: LogId, to: LogDirId, why: &str) {
    let partition = &replicas.partitions[&log];

    step.warn(partition.line(format!(
        "{partition} stays in {}, and does not move to {}: {why}. Request the move again once that \
         is resolved",
        replicas.dir_of(log).path,
        replicas.dirs.get(to).path
    )));
}

/// Handles a failed operation on a log. Its move cannot trust the files in either directory.
pub(crate) fn write_failed(
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    dir: LogDirId,
    why: &str,
) {
    let Some(current) = replicas.moves.of(log) else { return };

    match current.stage {
        Stage::Switching => {}
        _ if dir == current.to => copy_failed(replicas, step, why),
        Stage::Draining(_) if dir == current.from => copy_failed(replicas, step, why),
        _ => {}
    }
}

/// Gives up the move under way if it needs a directory that has failed.
pub(crate) fn dir_failed(replicas: &mut Replicas, step: &mut StepContext, dir: LogDirId) {
    let Some(current) = &replicas.moves.current else { return };

    if [current.from, current.to].contains(&dir) && !current.is_switching() {
        give_up(replicas, step, &replicas.dirs.get(dir).outage().unwrap_or_default());
    }
}

/// Removes an incomplete copy before an orderly stop. The next start begins it again.
pub(crate) fn stop(replicas: &mut Replicas, step: &mut StepContext) {
    if replicas.moves.current.as_ref().is_some_and(|current| !current.is_switching()) {
        postpone(replicas, step);
    }
    replicas.moves.resumes = None;
}

/// Names the directory of the copy in the log's placement. The copy is complete and durable.
pub(crate) fn switch(replicas: &mut Replicas) {
    let Some(current) = &mut replicas.moves.current else { return };
    let Move { log, from, to, .. } = *current;

    current.stage = Stage::Switching;
    replicas.lanes.placements.set(log, Placement { dir: to, target: None, former: Some(from) });
}

/// Completes the move under way if its new placement is stored.
pub(crate) fn placements_stored(replicas: &mut Replicas, step: &mut StepContext) {
    let is_switched = |current: &mut Move| {
        current.is_switching() && replicas.lanes.placements.is_stored(current.log)
    };
    let Some(Move { log, from, to, .. }) = replicas.moves.current.take_if(is_switched) else {
        return;
    };

    step.emit(Effect::Placed { log, dir: Some(to) });
    replicas.lanes.get(replicas.lanes.layout.of_log(from, log)).forget(log);
    replicas.lanes.store_copy(step, log, from, Deletion::InOtherDirectory.of(log));
    replicas.lanes.end_move(step);
    replicas.trim_again(step, log);
    replicas.trim_new_files(step, log);

    let partition = &replicas.partitions[&log];
    step.info(partition.line(format!(
        "{partition} has moved from {} to {}",
        replicas.dirs.get(from).path,
        replicas.dirs.get(to).path
    )));
}

/// Takes back a switch whose placement has found no room. Returns the log.
pub(crate) fn placements_failed(replicas: &mut Replicas, step: &mut StepContext) -> Option<LogId> {
    let log = replicas.moves.current.as_ref().filter(|current| current.is_switching())?.log;

    replicas.moves.queue.retain(|(queued, _)| *queued != log);
    give_up(replicas, step, "the first log directory is full");
    Some(log)
}
