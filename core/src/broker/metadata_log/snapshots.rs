//! Snapshots of the metadata in a cluster: each broker stores its own and trims its log behind it.
//!
//! A broker that has fallen behind takes the leader's snapshot. A snapshot is on disk before
//! anything relies on it: before the log is trimmed behind it, and before the log of a broker that
//! has fallen behind restarts at its end. So a start finds either the old log, or a snapshot that
//! the log does not reach, and then restarts the log there (`start`). Until the restart is on disk,
//! nothing in that log counts for any majority.

use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::current_voters;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::metadata_log::stored_snapshots::Kept;
use crate::broker::partitions::deletions::Deletion;
use crate::broker::partitions::lane::Completion;
use crate::broker::partitions::logs::Logs;
use crate::broker::peers::forwarding::DEPOSED;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::completion;
use crate::broker::waiting::delayed_answers::AnswerPart;
use crate::broker::waiting::state::DelayedRequests;
use crate::cluster::image::MetadataImage;
use crate::ids::{LogId, Offset};
use crate::replica::divergence::OffsetAndEpoch;
use crate::storage::ops::StoreOp;
use crate::wire::ErrorCode;

/// Sends the snapshot that is on its way to the disk.
pub(crate) fn write_snapshot(metadata_log: &MetadataLog, logs: &mut Logs, step: &mut StepContext) {
    let Some((Kept { of, bytes, .. }, _)) = &metadata_log.snapshots.on_its_way else { return };

    let op = StoreOp::Snapshot {
        log: LogId::METADATA,
        at: of.end,
        epoch: of.epoch,
        bytes: bytes.clone(),
    };
    logs.lanes.store_and_wait(step, op, Completion::Snapshot);
}

/// Trims the log up to the end of the snapshot before the newest. A node that is no further
/// behind than the newest needs no snapshot.
pub(crate) fn trim_metadata(logs: &mut Logs, step: &mut StepContext, to: Offset) {
    let log = &mut logs.partitions.get_mut(&LogId::METADATA).expect("the metadata log is open").log;
    // Only whole segments are deleted.
    log.roll_next();
    if log.raise_start(to) {
        log.trim_tail(&mut logs.tails);
        logs.lanes.store(step, Deletion::BelowStart(to).of(LogId::METADATA));
    }
}

/// Stores the leader's snapshot, which has arrived completely. Returns false if it cannot be
/// decoded, or another snapshot is being written.
pub(crate) fn keep_fetched_snapshot(
    metadata_log: &mut MetadataLog,
    logs: &mut Logs,
    step: &mut StepContext,
    of: OffsetAndEpoch,
    bytes: Vec<u8>,
) -> bool {
    let image = match MetadataImage::decode(&bytes) {
        Ok(image) => image,
        Err(why) => {
            step.warn(format!("the leader's snapshot of the metadata cannot be used: {why}"));
            return false;
        }
    };
    if metadata_log.snapshots.on_its_way.is_some() {
        return false;
    }

    store_snapshot(metadata_log, logs, step, Kept::new(of, bytes.into()), Some(image));
    true
}

/// Restarts the metadata log at the end of the fetched snapshot, whose image is the committed
/// one from now on.
pub(crate) fn begin_at_snapshot(
    metadata: &mut Metadata,
    metadata_log: &mut MetadataLog,
    lifecycle: &Lifecycle,
    logs: &mut Logs,
    waiting: &mut DelayedRequests,
    step: &mut StepContext,
    of: OffsetAndEpoch,
) {
    let Some((kept, image)) = metadata_log.snapshots.taken.take_if(|(kept, _)| kept.of == of)
    else {
        return;
    };

    let Logs { partitions, tails, .. } = logs;
    let replica = partitions.get_mut(&LogId::METADATA).expect("the quorum looks at it");
    let end = replica.log.end();
    let undecided: Vec<AnswerPart> = replica.waiters.drain().collect();
    replica.log.restart(of.end, Some(of.epoch), tails);
    replica.heard = (of.end, Offset(0));

    let truncations = replica.log.truncations();
    let op = Deletion::Superseded(of.end, Some(of.epoch)).of(LogId::METADATA);
    logs.lanes.append(step, op, of.end, truncations);
    step.info(format!(
        "the metadata log ended at offset {end}, but its leader has already deleted the records \
         that follow: the log restarts at offset {}, the end of the leader's snapshot",
        of.end
    ));

    metadata_log.snapshots.newest = Some(kept);
    if let Some(quorum) = &mut metadata_log.quorum {
        quorum.set_snapshot(of);
    }

    metadata.replace(image, of);
    current_voters::voters_changed(metadata, metadata_log, lifecycle);
    logs.tasks.snapshot_made();
    logs.moved.insert(LogId::METADATA);

    // It is unknown whether the snapshot contains the decisions that these requests wait for.
    for part in undecided {
        completion::part_failed(
            metadata,
            logs,
            waiting,
            step,
            part,
            ErrorCode::NOT_CONTROLLER,
            DEPOSED,
        );
    }
}

/// Stores a snapshot of the metadata if enough was written since the last one.
pub(crate) fn keep_snapshot_when_much(
    metadata: &Metadata,
    metadata_log: &mut MetadataLog,
    logs: &mut Logs,
    step: &mut StepContext,
) {
    if logs.tasks.snapshot_bytes >= metadata.config().snapshot_bytes {
        if metadata.is_alone() {
            keep_snapshot(metadata, logs, step)
        } else {
            keep_own_snapshot(metadata, metadata_log, logs, step)
        }
    }
}

/// Stores the metadata image of a standalone broker as a snapshot, and trims the metadata log
/// up to it.
pub(crate) fn keep_snapshot(metadata: &Metadata, logs: &mut Logs, step: &mut StepContext) {
    let (at, epoch) = metadata.position();
    let replica = logs.partitions.get_mut(&LogId::METADATA).expect("the metadata log is open");
    if at <= replica.log.start() || at == Offset(0) {
        return;
    }

    let bytes = metadata.image().encode().into();
    logs.lanes.store(step, StoreOp::Snapshot { log: LogId::METADATA, at, epoch, bytes });
    replica.log.raise_start(at);
    replica.log.trim_tail(&mut logs.tails);
    logs.lanes.store(step, Deletion::BelowStart(at).of(LogId::METADATA));
    logs.tasks.snapshot_made();
}

/// Stores a snapshot of the current image. Once it is durable, the log is trimmed behind it.
pub(crate) fn keep_own_snapshot(
    metadata: &Metadata,
    metadata_log: &mut MetadataLog,
    logs: &mut Logs,
    step: &mut StepContext,
) {
    let (end, epoch) = metadata.position();
    let nothing_new = metadata_log.snapshots.newest().is_some_and(|newest| end <= newest.end);

    // The disk keeps the snapshot that it received last. Of two that are being written, that
    // could be the older one.
    if end == Offset(0) || nothing_new || metadata_log.snapshots.on_its_way.is_some() {
        return;
    }

    let kept = Kept::new(OffsetAndEpoch { epoch, end }, metadata.image().encode().into());
    store_snapshot(metadata_log, logs, step, kept, None);
    logs.tasks.snapshot_made();
}

fn store_snapshot(
    metadata_log: &mut MetadataLog,
    logs: &mut Logs,
    step: &mut StepContext,
    kept: Kept,
    image: Option<MetadataImage>,
) {
    let is_fetched = image.is_some();
    metadata_log.snapshots.on_its_way = Some((kept, image));

    // The restart at a fetched snapshot advances the metadata's recovery point, which must not
    // pass the partitions'.
    if is_fetched && logs.lanes.layout.has_metadata_lane {
        logs.move_recovery_point(step, Completion::BeforeSnapshot);
    } else {
        write_snapshot(metadata_log, logs, step);
    }
}
