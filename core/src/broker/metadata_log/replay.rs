//! The replay of the metadata log at a start, and of the logs of coordinators.
//!
//! A member of a cluster that cannot use its metadata log sets it aside and copies the metadata
//! from the other voters, so that it keeps its directory and the records in it. The broker keeps
//! its vote as well, but what was committed with that vote is no longer on its disk. Until it has
//! caught up, it therefore votes only for a log that is at least as long as those of all other
//! voters. The file `last-crash` carries that across restarts.

use std::collections::BTreeMap;

use crate::broker::coordinators::shard_loading;
use crate::broker::coordinators::state::Coordinators;
use crate::broker::interface::Effect;
use crate::broker::lifecycle::failure;
use crate::broker::lifecycle::phase::Phase;
use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::errors::UnusableLog;
use crate::broker::metadata_log::errors::{BatchError, RestoreError};
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::metadata_log::stored_snapshots::Snapshots;
use crate::broker::metadata_log::{batches, join_quorum, recovery_decision};
use crate::broker::partitions::deletions::Deletion;
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::replica_type::Replica;
use crate::broker::partitions::stray_logs;
use crate::broker::parts::Parts;
use crate::broker::step_context::StepContext;
use crate::cluster::image::MetadataImage;
use crate::cluster::topic_names;
use crate::ids::{LeaderEpoch, LogId, Offset};
use crate::log::Log;
use crate::record::Batch;
use crate::replica::divergence::OffsetAndEpoch;
use crate::storage::error::ReadError;
use crate::storage::ops::{EpochStart, RecoveredLog, StoreOp};

/// Replays batches that were read from the metadata log or the log of a coordinator, and reads the
/// next ones below `upto`.
pub(crate) fn replay_loaded(
    parts: &mut Parts,
    step: &mut StepContext,
    log: LogId,
    upto: Offset,
    result: Result<Vec<Batch>, ReadError>,
) {
    let batches = match result {
        Ok(batches) if batches.is_empty() => {
            return load_failed(
                parts,
                step,
                log,
                format!("nothing could be read below offset {upto}"),
            );
        }
        Ok(batches) => batches,
        Err(error @ ReadError::Damaged(_)) => {
            return replay_failed(parts, step, log, error.to_string());
        }
        Err(error) => return load_failed(parts, step, log, error.to_string()),
    };

    let next = batches.last().map_or(upto, |b| b.header().next_offset());
    let result = batches.iter().try_for_each(|batch| {
        replay(&mut parts.metadata, &parts.logs, &mut parts.coordinators, log, batch)
    });

    match result {
        Err(BatchError::Newer(level)) => failure::refuse(parts, step, &level.into()),
        Err(error) => replay_failed(parts, step, log, error.to_string()),
        Ok(()) if next < upto => parts.loads.begin(step, parts.metadata.bounds(), log, next..upto),
        Ok(()) if log == LogId::METADATA => replayed(parts, step),
        Ok(()) => shard_loading::shard_loaded(parts, step, log),
    }
}

/// Replaces the metadata log by an empty one, or ends the start if no other voter can have the
/// metadata.
fn metadata_unusable(parts: &mut Parts, step: &mut StepContext, cause: &UnusableLog) {
    if !can_copy_metadata(&parts.metadata, &parts.metadata_log, &parts.lifecycle) {
        return failure::die(parts, step, cause.with_remedy());
    }

    step.warn(format!(
        "{cause}. The metadata is copied again from the other voters, and what is left of the log \
         is kept in a directory whose name ends with .aside. Check the disk of this broker"
    ));

    parts.logs.reports.metadata_lost();
    parts.logs.lanes.forget(LogId::METADATA);
    parts.logs.lanes.store(step, StoreOp::SetAside { log: LogId::METADATA });

    parts.metadata.clear();
    parts.metadata_log.snapshots = Snapshots::default();
    make_metadata_log(parts, step);
}

fn can_copy_metadata(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
) -> bool {
    let has_been_member = !lifecycle.runs().is_empty();

    metadata.has_other_voters()
        && has_been_member
        && !metadata_log.options.recover_quorum
        && !metadata_log.options.new_cluster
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
        metadata.restore(MetadataImage::decode(bytes)?, OffsetAndEpoch { epoch: *epoch, end: *at });

        // Nobody fetches the snapshots of a standalone broker, so it keeps none in memory.
        if !metadata.is_alone() {
            metadata_log.snapshots.found(OffsetAndEpoch { epoch: *epoch, end: *at }, bytes.clone());
        }
    }

    Ok(())
}

/// Handles the first wake: opens the metadata log, or creates it.
pub(crate) fn begin(parts: &mut Parts, step: &mut StepContext) {
    let Phase::Found { logs } = &mut parts.logs.phase else { return };
    let mut logs: BTreeMap<LogId, RecoveredLog> =
        std::mem::take(logs).into_iter().map(|l| (l.log, l)).collect();
    let metadata = logs.remove(&LogId::METADATA);
    // A broker whose first directory was replaced joins as a new one, with the logs in the others.
    let is_replaced = parts.logs.dirs.are_several()
        && parts.lifecycle.runs().is_empty()
        && parts.metadata.has_other_voters();
    let is_empty = logs.is_empty() || is_replaced;
    parts.logs.phase = Phase::Replaying { logs };
    recovery_decision::check_flag(&mut parts.metadata_log, &mut parts.logs, step);

    let found = match metadata {
        Some(found) => found,
        None if is_empty => return make_metadata_log(parts, step),
        None => return metadata_unusable(parts, step, &UnusableLog::Missing),
    };
    if let Some(damage) = &found.damage {
        return metadata_unusable(parts, step, &UnusableLog::Damaged(damage.clone()));
    }
    if let Err(why) = restore_snapshot(&mut parts.metadata, &mut parts.metadata_log, &found) {
        return metadata_unusable(parts, step, &why.into());
    }

    parts.logs.truncations.found_at_start(step, &found);
    if parts.metadata.has_other_voters() {
        parts.logs.truncations.warn_of_lost_metadata(step);
    } else {
        parts.logs.truncations.leads(LogId::METADATA, found.end);
    }

    let last = found
        .epochs
        .last()
        .map(|e| e.epoch)
        .max(found.snapshot.as_ref().map(|(_, epoch, _)| *epoch));
    let epoch = last.unwrap_or_default();
    let log = Log::recovered(&found);
    parts.logs.keep(Replica::new(log, topic_names::CLUSTER_METADATA.into(), epoch, None));
    begin_behind_snapshot(&parts.metadata, &mut parts.logs, step, &found);
    let from = parts.metadata.position().0.max(found.start);
    let upto = parts.logs.partitions[&LogId::METADATA].log.end();
    if from < upto {
        parts.loads.begin(step, parts.metadata.bounds(), LogId::METADATA, from..upto)
    } else {
        replayed(parts, step)
    }
}

/// Restarts the metadata log at the end offset of its snapshot if the log ends before that.
/// Otherwise the next start would skip whatever is decided in between. On the only voter,
/// this only happens if the disk has lost records that it reported as durable. Any other
/// broker may have stopped just before it restarted its log at the leader's snapshot. Then
/// the log may also extend beyond the snapshot, with another history.
fn begin_behind_snapshot(
    metadata: &Metadata,
    logs: &mut Logs,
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

    let Logs { partitions, tails, .. } = logs;
    let log = &mut partitions.get_mut(&LogId::METADATA).expect("kept just now").log;
    log.restart(*at, Some(*epoch), tails);

    let truncations = log.truncations();
    let op = Deletion::Superseded(*at, Some(*epoch)).of(LogId::METADATA);
    logs.lanes.append(step, op, *at, truncations);
}

fn make_metadata_log(parts: &mut Parts, step: &mut StepContext) {
    let name = topic_names::CLUSTER_METADATA.to_string();
    parts.logs.lanes.store(
        step,
        StoreOp::Create {
            log: LogId::METADATA,
            name: name.clone(),
            index_interval_bytes: 4096,
            known_at: (Offset(0), LeaderEpoch(0)),
        },
    );

    parts.logs.keep(Replica::new(Log::empty(LogId::METADATA), name, LeaderEpoch(0), None));
    replayed(parts, step);
}

fn replay(
    metadata: &mut Metadata,
    logs: &Logs,
    coordinators: &mut Coordinators,
    log: LogId,
    batch: &Batch,
) -> Result<(), BatchError> {
    if log == LogId::METADATA && !metadata.is_alone() {
        // Only the quorum's leader can tell how much of the log is committed.
        let records = batches::records_of(batch)?;
        records.iter().try_for_each(|record| metadata.check_feature_level(record))?;
        batches::check_epoch(metadata, batch, &records)?;

        let header = batch.header();
        metadata.append(records, header.next_offset(), header.leader_epoch);
        return Ok(());
    }

    for entry in batches::entries(batch)? {
        if log != LogId::METADATA {
            shard_loading::replay_shard_record(logs, coordinators, log, batch, entry);
        } else if !batch.header().is_control() {
            let record = batches::record_in(&entry)?;
            metadata.check_feature_level(&record)?;
            metadata.replay(&record, entry.offset + 1, batch.header().leader_epoch);
        }
    }

    Ok(())
}

/// Handles records that a later attempt could not read either.
fn replay_failed(parts: &mut Parts, step: &mut StepContext, log: LogId, why: String) {
    if log == LogId::METADATA && matches!(parts.logs.phase, Phase::Replaying { .. }) {
        metadata_unusable(parts, step, &UnusableLog::Unreadable(why));
    } else {
        load_failed(parts, step, log, why);
    }
}

fn load_failed(parts: &mut Parts, step: &mut StepContext, log: LogId, why: String) {
    if log == LogId::METADATA {
        failure::die(parts, step, format!("the metadata log cannot be read: {why}"));
    } else {
        shard_loading::shard_unreadable(
            &parts.metadata,
            &mut parts.logs,
            &mut parts.loads,
            &mut parts.coordinators,
            step,
            log,
            why,
        );
    }
}

/// Begins the election once the metadata log is replayed.
fn replayed(parts: &mut Parts, step: &mut StepContext) {
    let logs = match std::mem::replace(&mut parts.logs.phase, Phase::Stopping) {
        Phase::Replaying { logs } => logs,
        // The broker was asked to stop before the replay had ended.
        Phase::Stopping => return,
        Phase::Dead(why) => {
            parts.logs.phase = Phase::Dead(why);
            return;
        }
        other => panic!("the metadata log was replayed while {other:?}"),
    };
    parts.logs.phase = Phase::Starting { logs };
    parts.metadata_log.end_at_start = parts.logs.partitions[&LogId::METADATA].log.end();
    stray_logs::note_unreviewed(parts, step);

    // Other nodes may refuse the static keystore, and only they can tell how much of the log is
    // committed.
    step.emit(Effect::ListenerStores(parts.metadata.store_configs(parts.metadata.draft())));
    join_quorum::join(parts, step);
}

/// Returns whether a log that reaches its snapshot has the same history as the snapshot: the last
/// record in the snapshot must have the same epoch in both. A log that begins at the end of the
/// snapshot was created from it.
fn goes_on_from(found: &RecoveredLog, at: Offset, epoch: LeaderEpoch) -> bool {
    let holds_last = |start: &EpochStart| start.start < at;
    found.start >= at
        || found.epochs.iter().rev().find(|e| holds_last(e)).map(|e| e.epoch) == Some(epoch)
}
