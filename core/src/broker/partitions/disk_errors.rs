//! Disk errors: on a full disk a log loses its last appends, a damaged log goes offline, and any
//! other error stops the broker.

use std::fmt::Display;

use crate::broker::controller::fence_requests;
use crate::broker::coordinators::shard_loading;
use crate::broker::coordinators::state_topic::StateTopic;
use crate::broker::lifecycle;
use crate::broker::lifecycle::failure;
use crate::broker::lifecycle::phase::Phase;
use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::driver::drive_quorum;
use crate::broker::partitions::disk_timing;
use crate::broker::partitions::failing_logs::Access;
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::truncate_retry;
use crate::broker::parts::Parts;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::delayed_answers::AnswerPart;
use crate::broker::waiting::fetch_id::FetchId;
use crate::broker::waiting::state::DelayedRequests;
use crate::broker::waiting::{completion, delayed_fetches};
use crate::cluster::features::FeatureLevel;
use crate::ids::{BrokerId, LogId, Offset};
use crate::replica::{Partition, Role};
use crate::storage::ops::LogFailure;
use crate::wire::ErrorCode;

/// Truncates a log to its durable end after an append found the disk full, and refuses the
/// requests that waited.
pub(crate) fn undo_failed_appends(parts: &mut Parts, step: &mut StepContext, failure: &LogFailure) {
    parts.logs.access_failed(&parts.metadata, step, failure.log, Access::Write, &failure.message);
    if failure.log == LogId::METADATA && !parts.metadata.is_alone() {
        // Others may have fetched the records that are truncated now, so this broker must not
        // lead in this epoch any more.
        drive_quorum(parts, step, |quorum, now, _, out| {
            quorum.resign(now, out);
            quorum.found_no_room(now);
        });
    }

    let Some(partition) = parts.logs.partitions.get(&failure.log) else { return };
    let to = partition.log.flushed().max(partition.log.high_watermark());
    step.warn(Subject::replica(partition).line(format!(
        "{}-{}: the log is truncated to offset {to}: {}",
        partition.topic, failure.log.partition, failure.message
    )));
    undo_appends(parts, step, failure, to);
}

/// Truncates uncommitted records, and refuses the requests that waited. A leader continues in a
/// new epoch.
pub(crate) fn undo_appends(
    parts: &mut Parts,
    step: &mut StepContext,
    failure: &LogFailure,
    to: Offset,
) {
    let Parts { logs, replication, .. } = parts;

    let Some(partition) = logs.partitions.get_mut(&failure.log) else { return };

    // If there is nothing to truncate, it was the truncation itself that found no room.
    let is_cut = partition.log.end() == to;
    logs.gaps.lost(step.now.mono, &partition.topic, &partition.log, to);
    partition.log.truncate(to, &mut logs.tails);
    let waiting = partition.take_waiting();
    // Followers may have the records that are truncated now.
    let shared = matches!(&partition.role, Role::Leads(leading) if leading.is_shared());
    if shared {
        partition.role = Role::Idle;
    }
    if let Role::Follows(following) = &partition.role {
        replication.found_no_room(step.now.mono, following.leader(), failure.log);
    }
    if is_cut {
        truncate_retry::retry_truncation_later(logs, step.now.mono, failure.log);
    } else {
        truncate_retry::truncate_on_disk(logs, step, failure.log);
    }
    logs.trim_again(step, failure.log);
    if shared {
        lifecycle::heartbeats::begin_new_run(parts, step);
    }
    not_stored(&parts.metadata, &parts.logs, &mut parts.waiting, step, failure, waiting);
    records_lost(parts, step, failure.log, to);
}

/// Takes a damaged log offline, and refuses the requests that waited for it.
pub(crate) fn take_offline(parts: &mut Parts, step: &mut StepContext, failure: &LogFailure) {
    if failure.log == LogId::METADATA {
        return disk_died(parts, step, &format!("the metadata log: {}", failure.message));
    }
    if let Some(partition) = parts.logs.partitions.get(&failure.log).filter(|p| p.offline.is_none())
    {
        step.warn(Subject::replica(partition).line(format!(
            "{}-{} is offline: {}",
            partition.topic, failure.log.partition, failure.message
        )));
    }
    stop_serving(parts, step, failure);
}

/// Does the same without a line in the log.
pub(crate) fn stop_serving(parts: &mut Parts, step: &mut StepContext, failure: &LogFailure) {
    let Parts { metadata, lifecycle, logs, loads, replication, coordinators, shares, .. } = parts;
    let Some(partition) = logs.partitions.get_mut(&failure.log) else { return };
    if partition.offline.is_some() {
        return;
    }

    partition.offline = Some(failure.message.clone());
    logs.damaged.note(failure.log, partition.epoch);
    lifecycle.beat_at(step.now.mono);

    if let Role::Follows(following) = &partition.role {
        replication.unfollow(following.leader(), failure.log);
        partition.role = Role::Idle;
    }

    shares.log_changed(failure.log);
    let shard_of = StateTopic::named(&partition.topic);
    logs.gaps.lost(step.now.mono, &partition.topic, &partition.log, partition.log.high_watermark());

    let waiting = partition.take_waiting();
    let parked: Vec<FetchId> = partition.parked.iter().copied().collect();
    not_stored(metadata, logs, &mut parts.waiting, step, failure, waiting);
    parked.into_iter().for_each(|fetch| {
        delayed_fetches::answer_fetch_now(metadata, logs, &mut parts.waiting, step, fetch)
    });

    if let Some(topic) = shard_of {
        coordinators.resign_shard(metadata, loads, step, topic, failure.log);
    }
}

/// Ends all service after the directory with the metadata has failed, and refuses the requests that
/// waited.
pub(crate) fn disk_died(parts: &mut Parts, step: &mut StepContext, cause: &dyn Display) {
    let why = cause.to_string();
    failure::die(parts, step, format!("the log directory has failed: {why}"));

    let logs: Vec<LogId> = parts.logs.partitions.keys().copied().collect();
    for log in logs {
        let waiting =
            parts.logs.partitions.get_mut(&log).map(Partition::take_waiting).unwrap_or_default();
        for part in waiting {
            completion::part_failed(
                &parts.metadata,
                &parts.logs,
                &mut parts.waiting,
                step,
                part,
                ErrorCode::KAFKA_STORAGE_ERROR,
                &why,
            );
        }
    }
}

/// Handles damage that keeps a follower from catching up. If this broker is alone in the ISR
/// and the follower is eligible, neither would ever commit a record again.
pub(crate) fn follower_blocked(
    parts: &mut Parts,
    step: &mut StepContext,
    log: LogId,
    follower: BrokerId,
) {
    let Some(state) = parts.metadata.image().partition(log) else { return };
    let Some(partition) = parts.logs.partitions.get(&log) else { return };
    let Role::Leads(leading) = &partition.role else { return };

    // A crash may have cost the follower records that only this log has, behind the damage.
    let has_committed = leading
        .progress()
        .any(|(id, at)| id == follower && at.records().at() >= partition.log.high_watermark());
    let can_lead =
        state.isr == [parts.metadata.me()] && state.elr.contains(&follower) && has_committed;
    if !can_lead || parts.metadata.image().level() < FeatureLevel::COMPARED_LOGS {
        return;
    }

    let message =
        format!("its damage keeps broker {follower} from catching up, which becomes the leader");
    take_offline(parts, step, &LogFailure { log, full: false, message });
}

/// Refuses the requests that waited for records that were not stored.
fn not_stored(
    metadata: &Metadata,
    logs: &Logs,
    waiting: &mut DelayedRequests,
    step: &mut StepContext,
    failure: &LogFailure,
    refused: Vec<AnswerPart>,
) {
    for part in refused {
        completion::part_failed(
            metadata,
            logs,
            waiting,
            step,
            part,
            ErrorCode::KAFKA_STORAGE_ERROR,
            &failure.message,
        );
    }
}

/// Drops the state that came from truncated records.
fn records_lost(parts: &mut Parts, step: &mut StepContext, log: LogId, to: Offset) {
    if log == LogId::METADATA {
        parts.metadata.truncate(to);
        parts.coordinators.give_up_producer_ids(&parts.metadata, step);
        if matches!(parts.logs.phase, Phase::Starting { .. }) {
            failure::die(
                parts,
                step,
                "the disk is full: there is no space for the metadata log; free some space and \
                 start again"
                    .into(),
            );
        }
    } else {
        shard_loading::reload_shard(parts, step, log);
    }
}

/// Acts on an operation that is overdue.
pub(crate) fn time_disk(parts: &mut Parts, step: &mut StepContext) {
    fence_requests::resign_if_only_this_disk_hangs(parts, step);

    let Parts { metadata, logs, loads, .. } = parts;

    let now = step.now.mono;
    if disk_timing::disk_stalls_at(metadata, logs, loads).is_none_or(|at| now < at) {
        return;
    }

    logs.stall.since = disk_timing::disk_busy_since(logs, loads);
    let outlook = match metadata.is_alone() {
        true => "Nothing is acknowledged until it does",
        false => "Brokers whose disks work take over its partitions",
    };
    let busy =
        logs.dirs.online().filter_map(|(id, dir)| Some((logs.lanes.dir_busy_since(id)?, dir)));
    let slowest = busy.min_by_key(|(since, _)| *since).filter(|_| logs.dirs.are_several());
    let volume = slowest.map_or("the data directory", |(_, dir)| &dir.path);

    step.warn(format!(
        "the disk is stalled: it has not completed an operation for {} ms \
         (quipu.disk.timeout.ms). {outlook}. Check the volume of {volume}",
        disk_timing::disk_busy_for(logs, loads, now).as_millis()
    ));
}
