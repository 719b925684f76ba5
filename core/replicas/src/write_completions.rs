//! The end of a round of writes: flushed offsets advance, and what waited for an operation
//! continues.

use std::fmt::Display;

use quipu_lanes::lane::{Append, Waiter};
use quipu_log::replica::Role;
use quipu_metadata::Metadata;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_protocol::ids::{LaneId, LogDirId, LogId};
use quipu_step::interface::Effect;
use quipu_step::step_context::StepContext;
use quipu_storage::error::LogDirFailure;
use quipu_storage::lanes::METADATA_DIR;
use quipu_storage::ops::{LogFailure, Stored};

use crate::Replicas;
use crate::cleanup::{kept_records, log_start};
use crate::completion::Completion;
use crate::damage::outdated_logs;
use crate::disks::failing_logs::Access;
use crate::disks::{disk_errors, disk_timing, move_copy, moves, offline_dirs};
use crate::events::{Event, MetadataEvent};
use crate::replication::follower_log;
use crate::waiting::completion;

impl Replicas {
    /// Handles the end of a round of disk operations.
    pub fn stored(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        lane: LaneId,
        result: Result<Stored, LogDirFailure>,
    ) {
        if !self.lanes.is_online(lane) {
            return;
        }

        let dir = self.lanes.layout.dir_of(lane);
        let stored = match result {
            Ok(stored) => stored,
            Err(failure) => {
                self.lanes.has_failed = dir == METADATA_DIR;
                return dir_failed(metadata, self, step, dir, &failure);
            }
        };

        let began =
            self.lanes.end_round(step.now.mono, lane, stored.done, metadata.bounds().round_bytes);
        disk_timing::disk_responded(metadata, self, step, began);

        let measured = self.dirs.get_mut(dir);
        measured.free = stored.free_bytes;
        measured.total = stored.total_bytes;
        self.watch_space(metadata, step, dir);
        if let Some(kept) = &stored.set_aside {
            kept_records::kept_listed(metadata, self, step, dir, kept);
        }

        for (log, segment) in &stored.truncated {
            if self.lanes.placements.dir_of(*log) == dir
                && let Some(partition) = self.partitions.get_mut(log)
            {
                partition.log.segment_truncated(*segment);
            }
        }

        while let Some(append) = self.lanes.get(lane).next_append(stored.done) {
            let has_failed = stored.failed.iter().any(|f| f.log == append.log);
            if !has_failed && !self.lanes.placements.holds_back(append) {
                flushed(metadata, self, step, append);
            }
        }

        for (log, start) in self.lanes.take_kept_starts(lane, &stored) {
            log_start::start_kept(self, log, start);
        }

        stored.failed.iter().for_each(|failure| log_failed(metadata, self, step, dir, failure));
        self.segments_replaced(&stored);

        while let Some(waiting) = self.lanes.get(lane).next_wait(stored.done) {
            wait_ended(metadata, self, step, waiting, &stored);
        }
        self.free_more(metadata, step, lane, &stored);
    }
}

/// Handles the failure of a directory. What has waited for it goes on as after a full disk.
pub(crate) fn dir_failed(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    dir: LogDirId,
    cause: &dyn Display,
) {
    for waiting in offline_dirs::dir_failed(metadata, replicas, step, dir, cause) {
        wait_ended(metadata, replicas, step, waiting, &Stored::default());
    }
}

/// Takes the directories offline that have hung for too long.
pub(crate) fn check_dirs(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext) {
    for dir in offline_dirs::find_hung_dirs(metadata, replicas, step) {
        let why = "it has completed no operation within log.dir.failure.timeout.ms";
        dir_failed(metadata, replicas, step, dir, &why);
    }
}

fn log_failed(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    dir: LogDirId,
    failure: &LogFailure,
) {
    // Other directories have only a copy of the log, or the files of an earlier one.
    let is_its_own = replicas.lanes.placements.dir_of(failure.log) == dir;
    moves::write_failed(replicas, step, failure.log, dir, &failure.message);

    if is_its_own && failure.full {
        disk_errors::undo_failed_appends(metadata, replicas, step, failure)
    } else if is_its_own {
        disk_errors::take_offline(metadata, replicas, step, failure.log, &failure.message)
    }
}

fn placements_stored(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext) {
    for append in replicas.lanes.placements.written() {
        flushed(metadata, replicas, step, append);
    }
    moves::placements_stored(replicas, step);
}

fn placements_failed(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext) {
    if replicas.lanes.placements.write_failed(step.now.mono) {
        step.warn(format!(
            "{} has no room to store the directories of new partitions. Their records are not \
             acknowledged until it has; free some space there",
            replicas.dirs.get(METADATA_DIR).path
        ));
    }

    // The directory that the log was to leave may have failed meanwhile.
    if let Some(log) = moves::placements_failed(replicas, step)
        && let Some(message) = replicas.dir_of(log).outage()
    {
        disk_errors::take_offline(metadata, replicas, step, log, &message);
    }
}

fn flushed(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext, append: Append) {
    replicas.losses.log_flushed(append.log, append.end);
    if append.log == LogId::METADATA {
        return replicas.metadata_flushed(append);
    }

    // A write from before a truncation says nothing about the records that are at these offsets
    // now.
    let current = replicas
        .partitions
        .get_mut(&append.log)
        .filter(|p| p.log.truncations() == append.truncations);
    let Some(partition) = current else { return };

    partition.log.flushed_to(append.end);
    replicas.failing.end(append.log, Access::Write);
    match &partition.role {
        Role::Leads(_) => {
            replicas.touched.insert(append.log);
            replicas.changed_for_followers.push(append.log);
            locally_durable(metadata, replicas, step, append.log);
        }
        Role::Follows(following) => {
            replicas.replication.followed_changed(following.leader(), append.log);
            follower_log::follow_marks(replicas, step, append.log);
            replicas.finish_copy(metadata, step, append.log);
        }
        Role::Idle => {}
    }
}

/// Handles new durable records in a log that this broker leads. Requests with acks=1 wait for
/// nothing else.
fn locally_durable(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
) {
    while let Some(partition) = replicas.partitions.get_mut(&log)
        && let Some((end, part)) = partition.local.pop_with_offset(partition.log.flushed())
    {
        partition.acknowledged_alone = end;
        completion::part_is_done(metadata, replicas, step, part.answer);
    }
    if let Some(shard) =
        replicas.partitions.get(&log).filter(|it| StateTopic::named(&it.topic).is_some())
    {
        replicas.events.push_back(Event::ShardFlushed(log, shard.log.flushed()));
    }
}

/// Handles the end of an operation that something waits for, in a round with this result.
fn wait_ended(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    waiting: Waiter<Completion>,
    stored: &Stored,
) {
    let Some((waiting, kept)) = replicas.lanes.wait_ended(step, waiting, stored.kept) else {
        return;
    };

    match waiting {
        // The disk is full: a start after a crash would find the old log start offsets.
        Completion::Answer(answer) if !kept => {
            completion::deletion_failed(metadata, replicas, step, answer)
        }
        Completion::Answer(answer) => completion::part_is_done(metadata, replicas, step, answer),
        Completion::Nothing => {}
        Completion::StallTest => disk_timing::test_ended(metadata, replicas, step),
        Completion::Placements if stored.lacks_placements => {
            placements_failed(metadata, replicas, step)
        }
        Completion::Placements => placements_stored(metadata, replicas, step),
        Completion::Move(number) => move_copy::operation_done(replicas, step, number, kept),
        Completion::Tidied => replicas.checkpoint_next_logs(step),
        Completion::Moved => replicas.tasks.checkpoints.moved(),
        Completion::Starts => replicas.tasks.checkpoints.starts_kept(),
        Completion::Election(write) => replicas.emit(MetadataEvent::ElectionStored(write)),
        Completion::BeforeSnapshot if kept => replicas.emit(MetadataEvent::ReadyForSnapshot),
        Completion::BeforeSnapshot => {
            replicas.emit(MetadataEvent::SnapshotWritten { is_stored: false })
        }
        Completion::Snapshot => {
            let has_failed = stored.failed.iter().any(|failure| failure.log == LogId::METADATA);
            replicas.emit(MetadataEvent::SnapshotWritten { is_stored: !has_failed });
        }
        Completion::Replaced => replicas.segment_placed(metadata, step),
        Completion::CompactionSaved => replicas.compaction_saved(metadata, step, kept),
        Completion::CopyFinished(log) => outdated_logs::copy_finished(replicas, step, log, kept),
        Completion::Directory => replicas.emit(MetadataEvent::DirectoryStored),
        Completion::RecordsClosed { clean } if kept => {
            replicas.lanes.close_metadata(step, clean, Completion::Stop)
        }
        Completion::RecordsClosed { .. } | Completion::Stop => step.emit(Effect::Stopped),
    }
}
