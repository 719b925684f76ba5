//! Damage above a leader's high watermark, in records that no other replica has.
//!
//! No follower gets past such a batch, so the ISR stays below `min.insync.replicas`, and nothing is
//! ever committed again. As a rule a follower is eligible then, and takes over. None is if the
//! controller's `min.insync.replicas` was lower than the leader's is now. The leader then does what
//! recovery does with damage that it finds: it keeps the bytes in a file, and truncates the log.

use quipu_log::replica::Role;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use quipu_step::step_context::StepContext;
use quipu_storage::names;
use quipu_storage::ops::{Keep, StoreOp, TailKind};

use crate::Replicas;
use crate::condition::{Condition, UnreadableTail};
use crate::damage::loss_ledger::Loss;
use crate::damage::truncation_reports;
use crate::disks::disk_errors;

/// Handles a damaged batch that a follower has asked for. Truncates the log there once all followers
/// have waited for it for `quipu.disk.timeout.ms`, and the disk has room to keep the bytes.
pub(crate) fn tail_unreadable(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    from: Offset,
) {
    let now = step.now.mono;
    let blocked_in = epoch_blocked_at(metadata, replicas, log, from);
    let has_room = has_room_for_tail(replicas, log, from);

    let condition = replicas.partitions.get_mut(&log).map(|replica| &mut replica.condition);
    let Some(Condition::Damaged { unreadable_tail, .. }) = condition else { return };
    let known = unreadable_tail.take();
    let Some(epoch) = blocked_in else { return };

    let known = known.filter(|tail| (tail.epoch, tail.from) == (epoch, from));
    let tail = known.unwrap_or(UnreadableTail { epoch, from, since: now });
    if now.since(tail.since) < metadata.config().disk_timeout || !has_room {
        *unreadable_tail = Some(tail);
    } else {
        truncate_unreadable_tail(metadata, replicas, step, log, from);
    }
}

/// Returns the epoch in which this broker leads a partition that can commit nothing, because
/// all other replicas end at an offset that is not known to be committed.
fn epoch_blocked_at(
    metadata: &Metadata,
    replicas: &Replicas,
    log: LogId,
    from: Offset,
) -> Option<LeaderEpoch> {
    let state = metadata.image().partition(log)?;
    let partition = replicas.partitions.get(&log).filter(|partition| !partition.is_offline())?;
    let Role::Leads(leading) = &partition.role else { return None };

    let waits_there = |replica: &BrokerId| {
        leading.progress().any(|(id, progress)| {
            let is_alive = metadata.alive().get(&id) == Some(&progress.incarnation());

            // A follower that copies its log anew reports nothing as flushed. Its old log may
            // have the batch.
            let ends_there = progress.records().at() == from && progress.disk().at() == from;

            id == *replica && is_alive && ends_there
        })
    };
    // An operator has given up whatever an unregistered broker had.
    let is_registered = |id: &BrokerId| metadata.image().brokers().contains_key(id);
    let mut followers =
        state.replicas.iter().filter(|id| **id != metadata.me() && is_registered(id));

    let is_blocked = state.isr == [metadata.me()]
        && leading.in_flight().is_none()
        && leading.check_isr(metadata.min_isr(log)).is_err()
        && (partition.log.high_watermark()..partition.log.end()).contains(&from)
        && followers.all(waits_there);
    let may_truncate = metadata.is_ready() && !metadata.is_alone();

    (is_blocked && may_truncate).then_some(leading.epoch())
}

/// Returns whether the disk has room for a copy of the segments from an offset on.
fn has_room_for_tail(replicas: &Replicas, log: LogId, from: Offset) -> bool {
    let Some(partition) = replicas.partitions.get(&log) else { return false };
    let segments = partition.log.segments();
    let before: u64 =
        segments.closed().filter(|(_, end)| *end <= from).map(|(span, _)| span.bytes).sum();

    segments.bytes() - before < replicas.dir_of(log).free
}

fn truncate_unreadable_tail(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    from: Offset,
) {
    let Some(partition) = replicas.partitions.get_mut(&log) else { return };
    let to = partition.log.end();

    let file = names::tail(&names::log_dir(log, &partition.topic), from, to, TailKind::Diverged);
    let description = format!(
        "{partition} is damaged at offset {from}, which no other replica has: {} truncated, and \
         the bytes are kept in {file} if the disk has room. They may have been acknowledged with \
         acks=1, or while this was the only in-sync replica",
        truncation_reports::offsets_were(from, to)
    );
    step.warn(partition.line(description.clone()));
    replicas.losses.note(Loss::new(log, &partition.topic, from..to, description));
    partition.acknowledged_alone = partition.acknowledged_alone.min(from);

    // The damage goes with the tail, so the log need not be copied anew.
    partition.condition.repaired();
    replicas.lanes.store(step, StoreOp::KeepTail { log, from, to, keep: Keep::UntilRemoved });

    let why = "the record was truncated, because the log is damaged before it";
    disk_errors::undo_appends(metadata, replicas, step, log, from, why);
}
