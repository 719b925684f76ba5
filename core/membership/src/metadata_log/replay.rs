//! The replay of the metadata log at a start.
//!
//! A member of a cluster that cannot use its metadata log sets it aside and copies the metadata
//! from the other voters, so that it keeps its directory and the records in it. The broker keeps
//! its vote as well, but what was committed with that vote is no longer on its disk. Until it has
//! caught up, it therefore votes only for a log that is at least as long as those of all other
//! voters. The file `last-crash` carries that across restarts.

use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_metadata::Metadata;
use quipu_metadata::cache::phase::Phase;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_protocol::record::Batch;
use quipu_replicas::{Loaded, MetadataStore};
use quipu_step::interface::Effect;
use quipu_step::step_context::StepContext;
use quipu_storage::error::ReadError;
use quipu_storage::ops::{EpochStart, RecoveredLog};

use crate::Membership;
use crate::lifecycle::failure;
use crate::metadata_log::errors::{BatchError, RestoreError, UnusableLog};
use crate::metadata_log::snapshots::{Kept, Snapshots};
use crate::metadata_log::{MetadataLog, batches, join_quorum, recovery_decision};

impl Membership {
    /// Replays batches that were read from the metadata log, and reads the next ones below `upto`.
    pub fn replay_loaded(
        &mut self,
        metadata: &mut Metadata,
        replicas: &mut dyn MetadataStore,
        step: &mut StepContext,
        upto: Offset,
        result: Loaded,
    ) {
        let batches = match result {
            Ok(batches) if batches.is_empty() => {
                let why = format!("nothing could be read below offset {upto}");
                return load_failed(metadata, self, step, &why);
            }
            Ok(batches) => batches,
            Err(error @ ReadError::Damaged(_)) => {
                return replay_failed(metadata, replicas, self, step, error.to_string());
            }
            Err(error) => return load_failed(metadata, self, step, &error.to_string()),
        };

        let next = batches.last().map_or(upto, |last| last.header().next_offset());
        match batches.iter().try_for_each(|batch| replay(metadata, batch)) {
            Err(BatchError::Newer(level)) => failure::refuse(metadata, self, step, &level.into()),
            Err(error) => replay_failed(metadata, replicas, self, step, error.to_string()),
            Ok(()) if next < upto => replicas.replay(metadata, step, LogId::METADATA, next..upto),
            Ok(()) => replayed(metadata, replicas, self, step),
        }
    }
}

fn replay(metadata: &mut Metadata, batch: &Batch) -> Result<(), BatchError> {
    let header = batch.header();

    // Only the quorum's leader can tell how much of the log is committed.
    if !metadata.is_alone() {
        let records = batches::records_of(batch)?;
        records.iter().try_for_each(|record| metadata.check_feature_level(record))?;
        batches::check_epoch(metadata, batch, &records)?;

        metadata.append(records, header.next_offset(), header.leader_epoch);
        return Ok(());
    }

    for entry in batches::entries(batch)?.iter().filter(|_| !header.is_control()) {
        let record = batches::record_in(entry)?;
        metadata.check_feature_level(&record)?;
        metadata.replay(&record, entry.offset + 1, header.leader_epoch);
    }
    Ok(())
}

/// Handles records that a later attempt could not read either.
fn replay_failed(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
    why: String,
) {
    match metadata.phase() {
        Phase::Replaying => {
            metadata_unusable(metadata, replicas, membership, step, &UnusableLog::Unreadable(why))
        }
        _ => load_failed(metadata, membership, step, &why),
    }
}

fn load_failed(
    metadata: &mut Metadata,
    membership: &mut Membership,
    step: &mut StepContext,
    why: &str,
) {
    failure::die(metadata, membership, step, format!("the metadata log cannot be read: {why}"));
}

/// Replaces the metadata log by an empty one, or ends the start if no other voter can have the
/// metadata.
fn metadata_unusable(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
    cause: &UnusableLog,
) {
    if !can_copy_metadata(metadata, membership) {
        return failure::die(metadata, membership, step, cause.with_remedy());
    }

    step.warn(format!(
        "{cause}. The metadata is copied again from the other voters, and what is left of the log \
         is kept in a directory whose name ends with .aside. Check the disk of this broker"
    ));

    replicas.set_metadata_log_aside(step);

    metadata.clear();
    membership.metadata_log.snapshots = Snapshots::default();
    make_metadata_log(metadata, replicas, membership, step);
}

fn can_copy_metadata(metadata: &Metadata, membership: &Membership) -> bool {
    let has_been_member = !membership.lifecycle.runs().is_empty();

    metadata.has_other_voters()
        && has_been_member
        && !membership.metadata_log.options.recover_quorum
        && !membership.metadata_log.options.new_cluster
}

fn restore_snapshot(
    metadata: &mut Metadata,
    metadata_log: &mut MetadataLog,
    found: &RecoveredLog,
) -> Result<(), RestoreError> {
    let from = found.snapshot.as_ref().map(|(at, ..)| *at);
    if found.start > from.unwrap_or_default() {
        return Err(RestoreError::Gap { start: found.start, snapshot_end: from });
    }

    if let Some((at, epoch, bytes)) = &found.snapshot {
        let of = OffsetAndEpoch { epoch: *epoch, end: *at };
        metadata.restore(MetadataImage::decode(bytes)?, of);

        // Nobody fetches the snapshots of a standalone broker, so it keeps none in memory.
        if !metadata.is_alone() {
            metadata_log.snapshots.newest = Some(Kept::new(of, bytes.clone()));
        }
    }

    Ok(())
}

/// Handles the first wake: opens the metadata log, or creates it.
pub(crate) fn begin(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
) {
    metadata.enter(Phase::Replaying);
    let found = replicas.take_found_metadata_log();
    recovery_decision::check_flag(replicas, &mut membership.metadata_log, step);

    // A broker whose first directory was replaced joins as a new one, with the logs in the others.
    let is_replaced = replicas.has_several_dirs()
        && membership.lifecycle.runs().is_empty()
        && metadata.has_other_voters();
    let found = match found {
        Some(found) => found,
        None if replicas.found().logs().next().is_none() || is_replaced => {
            return make_metadata_log(metadata, replicas, membership, step);
        }
        None => {
            return metadata_unusable(metadata, replicas, membership, step, &UnusableLog::Missing);
        }
    };

    if let Some(damage) = &found.damage {
        let cause = UnusableLog::Damaged(damage.clone());
        return metadata_unusable(metadata, replicas, membership, step, &cause);
    }
    if let Err(why) = restore_snapshot(metadata, &mut membership.metadata_log, &found) {
        return metadata_unusable(metadata, replicas, membership, step, &why.into());
    }

    let of_snapshot = found.snapshot.as_ref().map(|(_, epoch, _)| *epoch);
    membership.metadata_log.epoch_at_start =
        found.epochs.last().map(|it| it.epoch).max(of_snapshot).unwrap_or_default();
    replicas.open_metadata_log(metadata, step, &found);
    begin_behind_snapshot(metadata, replicas, step, &found);

    let from = metadata.position().0.max(found.start);
    let upto = replicas.metadata_log().end();
    if from < upto {
        replicas.replay(metadata, step, LogId::METADATA, from..upto)
    } else {
        replayed(metadata, replicas, membership, step)
    }
}

/// Restarts the metadata log at the end offset of its snapshot if the log ends before that.
/// Otherwise the next start would skip whatever is decided in between. On the only voter,
/// this only happens if the disk has lost records that it reported as durable. Any other
/// broker may have stopped just before it restarted its log at the leader's snapshot. Then
/// the log may also extend beyond the snapshot, with another history.
fn begin_behind_snapshot(
    metadata: &Metadata,
    replicas: &mut dyn MetadataStore,
    step: &mut StepContext,
    found: &RecoveredLog,
) {
    let Some((at, epoch, _)) = &found.snapshot else { return };

    if *at <= found.end && goes_on_from(found, *at, *epoch) {
        return;
    }

    let end = found.end;
    step.warn(if !metadata.has_other_voters() {
        format!(
            "the metadata log ends at offset {end}, but its snapshot holds everything below \
             offset {at}: the disk has lost the end of the log after reporting it as written. The \
             log restarts at offset {at}, the end of the snapshot. Changes after the snapshot may \
             be lost. Check the disk of this log directory"
        )
    } else {
        format!(
            "the metadata log, which ends at offset {end}, does not continue its snapshot, which \
             ends at offset {at}: this broker stopped while it switched to the leader's snapshot, \
             or its disk has lost the end of the log. The log restarts at offset {at}, and the \
             broker fetches the rest from the leader"
        )
    });

    replicas.restart_metadata_log(step, OffsetAndEpoch { epoch: *epoch, end: *at });
}

fn make_metadata_log(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
) {
    membership.metadata_log.epoch_at_start = LeaderEpoch(0);
    replicas.create_metadata_log(step);
    replayed(metadata, replicas, membership, step);
}

/// Begins the election once the metadata log is replayed.
fn replayed(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
) {
    // The broker may have been asked to stop before the replay had ended.
    if metadata.has_ended() {
        return;
    }

    metadata.enter(Phase::Starting);
    metadata.replayed_to(replicas.metadata_log().end());
    replicas.metadata_replayed(metadata);

    // Other nodes may refuse the static keystore, and only they can tell how much of the log is
    // committed.
    step.emit(Effect::ListenerStores(metadata.store_configs(metadata.draft())));
    join_quorum::join(metadata, replicas, membership, step);
}

/// Returns whether a log that reaches its snapshot has the same history as the snapshot: the last
/// record in the snapshot must have the same epoch in both. A log that begins at the end of the
/// snapshot was created from it.
fn goes_on_from(found: &RecoveredLog, at: Offset, epoch: LeaderEpoch) -> bool {
    let holds_last = |start: &EpochStart| start.start < at;
    found.start >= at
        || found.epochs.iter().rev().find(|e| holds_last(e)).map(|e| e.epoch) == Some(epoch)
}
