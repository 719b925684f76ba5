//! The end of a round of writes: flushed offsets advance, and what waited for an operation
//! continues.

use std::fmt::Display;

use crate::broker::coordinators::shard_loading;
use crate::broker::interface::Effect;
use crate::broker::lifecycle::{handshakes, incarnations};
use crate::broker::metadata_log;
use crate::broker::metadata_log::driver::{drive_quorum, snapshot_stored};
use crate::broker::partitions::failing_logs::Access;
use crate::broker::partitions::lane::{Append, Completion};
use crate::broker::partitions::{
    disk_errors, disk_timing, kept_records, log_start, move_copy, moves, offline_dirs,
    outdated_logs,
};
use crate::broker::parts::Parts;
use crate::broker::replication::follower_log;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::completion;
use crate::broker::waiting::delayed_answers::AnswerPart;
use crate::ids::{LaneId, LogDirId, LogId, Offset};
use crate::replica::Role;
use crate::storage::error::LogDirFailure;
use crate::storage::lanes::METADATA_DIR;
use crate::storage::ops::{LogFailure, Stored};

/// Handles the end of a round of disk operations.
pub(crate) fn stored(
    parts: &mut Parts,
    step: &mut StepContext,
    lane: LaneId,
    result: Result<Stored, LogDirFailure>,
) {
    if !parts.logs.lanes.is_online(lane) {
        return;
    }

    let dir = parts.logs.lanes.layout.dir_of(lane);
    let stored = match result {
        Ok(stored) => stored,
        Err(failure) => {
            parts.logs.lanes.has_failed = dir == METADATA_DIR;
            return dir_failed(parts, step, dir, &failure);
        }
    };

    let Parts { metadata, logs, loads, replication, .. } = parts;
    let began =
        logs.lanes.end_round(step.now.mono, lane, stored.done, metadata.bounds().round_bytes);
    disk_timing::disk_responded(metadata, logs, loads, replication, step, began);

    let measured = logs.dirs.get_mut(dir);
    measured.free = stored.free_bytes;
    measured.total = stored.total_bytes;
    logs.watch_space(metadata, step, dir);
    if let Some(kept) = &stored.set_aside {
        kept_records::kept_listed(logs, step.now.mono, dir, kept);
    }

    while let Some(append) = parts.logs.lanes.get(lane).next_append(stored.done) {
        let has_failed = stored.failed.iter().any(|f| f.log == append.log);
        if !has_failed && !parts.logs.lanes.placements.holds_back(append) {
            flushed(parts, step, append);
        }
    }

    for (log, start) in parts.logs.lanes.take_kept_starts(lane, &stored) {
        log_start::start_kept(&mut parts.logs, &mut parts.replication, log, start);
    }

    stored.failed.iter().for_each(|failure| log_failed(parts, step, dir, failure));
    parts.logs.segments_replaced(&stored);

    while let Some(waiting) = parts.logs.lanes.get(lane).next_wait(stored.done) {
        wait_ended(parts, step, waiting, &stored);
    }
    parts.logs.free_more(step, lane, &stored);
}

/// Handles the failure of a directory. What has waited for it goes on as after a full disk.
pub(crate) fn dir_failed(
    parts: &mut Parts,
    step: &mut StepContext,
    dir: LogDirId,
    cause: &dyn Display,
) {
    for waiting in offline_dirs::dir_failed(parts, step, dir, cause) {
        wait_ended(parts, step, waiting, &Stored::default());
    }
}

/// Takes the directories offline that have hung for too long.
pub(crate) fn check_dirs(parts: &mut Parts, step: &mut StepContext) {
    for dir in offline_dirs::find_hung_dirs(parts, step) {
        let why = "it has completed no operation within log.dir.failure.timeout.ms";
        dir_failed(parts, step, dir, &why);
    }
}

fn log_failed(parts: &mut Parts, step: &mut StepContext, dir: LogDirId, failure: &LogFailure) {
    // Other directories have only a copy of the log, or the files of an earlier one.
    let is_its_own = parts.logs.lanes.placements.dir_of(failure.log) == dir;
    moves::write_failed(&mut parts.logs, step, failure.log, dir, &failure.message);

    if is_its_own && failure.full {
        disk_errors::undo_failed_appends(parts, step, failure)
    } else if is_its_own {
        disk_errors::take_offline(parts, step, failure)
    }
}

fn placements_stored(parts: &mut Parts, step: &mut StepContext) {
    for append in parts.logs.lanes.placements.written() {
        flushed(parts, step, append);
    }
    moves::placements_stored(&mut parts.logs, step);
}

fn placements_failed(parts: &mut Parts, step: &mut StepContext) {
    if parts.logs.lanes.placements.write_failed(step.now.mono) {
        step.warn(format!(
            "{} has no room to store the directories of new partitions. Their records are not \
             acknowledged until it has; free some space there",
            parts.logs.dirs.get(METADATA_DIR).path
        ));
    }

    // The directory that the log was to leave may have failed meanwhile.
    if let Some(log) = moves::placements_failed(&mut parts.logs, step)
        && let Some(message) = parts.logs.dir_of(log).outage()
    {
        disk_errors::take_offline(parts, step, &LogFailure { log, full: false, message });
    }
}

fn flushed(parts: &mut Parts, step: &mut StepContext, append: Append) {
    // A write from before a truncation says nothing about the records that are at these offsets
    // now.
    let current = parts
        .logs
        .partitions
        .get_mut(&append.log)
        .filter(|p| p.log.truncations() == append.truncations);
    let Some(partition) = current else { return };

    partition.log.flushed_to(append.end);
    parts.logs.failing.end(append.log, Access::Write);
    match &partition.role {
        // The quorum determines what is committed in the metadata log.
        _ if append.log == LogId::METADATA => {
            parts.logs.metadata_changed = true;
            follower_log::follow_marks(&mut parts.logs, step, LogId::METADATA);
        }
        Role::Leads(_) => {
            parts.logs.touched.insert(append.log);
            parts.logs.changed_for_followers.push(append.log);
            locally_durable(parts, step, append.log);
        }
        Role::Follows(following) => {
            parts.replication.followed_changed(following.leader(), append.log);
            follower_log::follow_marks(&mut parts.logs, step, append.log);
            parts.logs.finish_copy(&parts.metadata, step, append.log);
        }
        Role::Idle => {}
    }
}

/// Handles new durable records in a log that this broker leads. Requests with acks=1 wait for
/// nothing else.
fn locally_durable(parts: &mut Parts, step: &mut StepContext, log: LogId) {
    while let Some(partition) = parts.logs.partitions.get_mut(&log)
        && let Some(part) = partition.local.pop(partition.log.flushed())
    {
        completion::part_is_done(&parts.metadata, &mut parts.waiting, step, part);
    }
    let flushed = parts.logs.partitions.get(&log).map_or(Offset(0), |p| p.log.flushed());
    shard_loading::shard_flushed(parts, step, log, flushed);
}

/// Handles the end of an operation that something waits for, in a round with this result.
fn wait_ended(parts: &mut Parts, step: &mut StepContext, waiting: Completion, stored: &Stored) {
    let Some((waiting, kept)) = parts.logs.lanes.wait_ended(step, waiting, stored.kept) else {
        return;
    };

    match waiting {
        // The disk is full: a start after a crash would find the old log start offsets.
        Completion::Answer(answer) if !kept => {
            completion::deletion_failed(&parts.metadata, &mut parts.waiting, step, answer)
        }
        Completion::Answer(answer) => completion::part_is_done(
            &parts.metadata,
            &mut parts.waiting,
            step,
            AnswerPart { answer, topic: 0, partition: 0 },
        ),
        Completion::Nothing | Completion::Barrier(_) => {}
        Completion::StallTest => {
            disk_timing::test_ended(&parts.metadata, &mut parts.logs, &parts.loads, step)
        }
        Completion::Placements if stored.lacks_placements => placements_failed(parts, step),
        Completion::Placements => placements_stored(parts, step),
        Completion::Move(number) => move_copy::operation_done(&mut parts.logs, step, number, kept),
        Completion::Tidied => parts.logs.checkpoint_next_logs(step),
        Completion::Moved => parts.logs.tasks.checkpoints.moved(),
        Completion::Starts => parts.logs.tasks.checkpoints.starts_kept(),
        Completion::Election(write) => {
            drive_quorum(parts, step, |quorum, now, log, out| quorum.kept(now, write, log, out));
            incarnations::runs_kept(
                &parts.metadata,
                &parts.metadata_log,
                &mut parts.lifecycle,
                step,
            );
        }
        Completion::BeforeSnapshot if kept => {
            metadata_log::snapshots::write_snapshot(&parts.metadata_log, &mut parts.logs, step)
        }
        Completion::BeforeSnapshot => snapshot_stored(parts, step, false),
        Completion::Snapshot => {
            let has_failed = stored.failed.iter().any(|failure| failure.log == LogId::METADATA);
            snapshot_stored(parts, step, !has_failed);
        }
        Completion::Replaced => parts.logs.segment_placed(step),
        Completion::CompactionSaved => parts.logs.compaction_saved(step, kept),
        Completion::CopyFinished(log) => {
            outdated_logs::copy_finished(&mut parts.logs, &mut parts.replication, step, log, kept)
        }
        Completion::Directory => {
            handshakes::directory_changed(&mut parts.metadata_log, &mut parts.lifecycle, step)
        }
        Completion::RecordsClosed { clean } if kept => parts.logs.lanes.close_metadata(step, clean),
        Completion::RecordsClosed { .. } | Completion::Stop => step.emit(Effect::Stopped),
    }
}
