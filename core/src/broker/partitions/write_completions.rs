//! The end of a round of writes: flushed offsets advance, and what waited for an operation
//! continues.

use crate::broker::coordinators::shard_loading;
use crate::broker::interface::Effect;
use crate::broker::lifecycle::{handshakes, incarnations};
use crate::broker::metadata_log;
use crate::broker::metadata_log::driver::{drive_quorum, snapshot_stored};
use crate::broker::partitions::failing_logs::Access;
use crate::broker::partitions::lane::{Append, Completion};
use crate::broker::partitions::{disk_errors, disk_timing, log_start, outdated_logs};
use crate::broker::parts::Parts;
use crate::broker::replication::follower_log;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::completion;
use crate::broker::waiting::delayed_answers::AnswerPart;
use crate::ids::{LaneId, LogId, Offset};
use crate::replica::Role;
use crate::storage::error::LogDirFailure;
use crate::storage::ops::Stored;

/// Handles the end of a round of disk operations.
pub(crate) fn stored(
    parts: &mut Parts,
    step: &mut StepContext,
    lane: LaneId,
    result: Result<Stored, LogDirFailure>,
) {
    if parts.logs.lanes.has_failed {
        return;
    }
    parts.logs.lanes.has_failed = result.is_err();

    let stored = match result {
        Ok(stored) => stored,
        Err(failure) => return disk_errors::disk_died(parts, step, &failure),
    };
    let Parts { metadata, logs, loads, replication, .. } = parts;

    disk_timing::round_ended(metadata, logs, loads, replication, step, lane, stored.done);
    logs.space.free = stored.free_bytes;
    logs.space.total = stored.total_bytes;
    logs.watch_space(metadata, step);

    while let Some(append) = parts.logs.lanes.get(lane).next_append(stored.done) {
        if !stored.failed.iter().any(|f| f.log == append.log) {
            flushed(parts, step, append);
        }
    }
    for (log, start) in parts.logs.lanes.checkpoints_done(step, lane, &stored) {
        log_start::start_kept(&mut parts.logs, &mut parts.replication, log, start);
    }
    for failure in &stored.failed {
        if failure.full {
            disk_errors::undo_failed_appends(parts, step, failure)
        } else {
            disk_errors::take_offline(parts, step, failure)
        }
    }
    parts.logs.segments_replaced(&stored);
    while let Some(waiting) = parts.logs.lanes.get(lane).next_wait(stored.done) {
        operation_done(parts, step, waiting, &stored);
    }
    parts.logs.free_more(step, lane, &stored);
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
            parts.logs.finish_copy(step, append.log);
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
fn operation_done(parts: &mut Parts, step: &mut StepContext, waiting: Completion, stored: &Stored) {
    let kept = stored.kept;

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
        Completion::Nothing => {}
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
