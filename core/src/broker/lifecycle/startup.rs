//! The end of a start: the partitions are opened, and the requests that waited are answered.

use std::collections::BTreeMap;

use crate::broker::coordinators::state_topic::StateTopic;
use crate::broker::coordinators::{producer_ids, shard_loading};
use crate::broker::interface::Note;
use crate::broker::lifecycle::phase::Phase;
use crate::broker::metadata::active_brokers;
use crate::broker::partitions::replica_type::Replica;
use crate::broker::partitions::roles::NO_ROLE;
use crate::broker::partitions::{log_placement, scrubber};
use crate::broker::partitions::{roles, stray_logs};
use crate::broker::parts::Parts;
use crate::broker::step_context::StepContext;
use crate::broker::{metadata, periodic_tasks};
use crate::ids::{LeaderEpoch, LogId};
use crate::log::Log;
use crate::quorum::Quorum;
use crate::storage::ops::RecoveredLog;

/// Opens all partitions that the metadata assigns to this broker.
pub(crate) fn started(parts: &mut Parts, step: &mut StepContext) {
    let Parts { metadata, controller, waiting, replication, coordinators, .. } = parts;

    let Phase::Starting { logs } = std::mem::replace(&mut parts.logs.phase, Phase::Ready) else {
        return;
    };

    metadata::configs::reconfigure(metadata, controller, &mut parts.logs, replication, step);

    active_brokers::brokers_changed(metadata, &mut parts.logs, waiting, step);
    StateTopic::ALL
        .into_iter()
        .for_each(|topic| shard_loading::count_shards(metadata, coordinators, topic));
    // Ids that lost metadata has allocated are below the lowest one of this time.
    let lowest = producer_ids::lowest_producer_id(&parts.metadata_log, step);
    parts.logs.forgotten.missed_history(parts.metadata.image().next_producer_id().max(lowest));

    log_placement::open_dirs(&parts.metadata, &mut parts.logs, step, &logs);
    parts.remote.begin(&parts.metadata, step.now.mono);
    open_partitions(parts, step, logs);
    log_placement::partitions_opened(&mut parts.logs, step);
    parts.metadata_log.quorum_mut().into_iter().for_each(Quorum::trust_log);
    periodic_tasks::start_timers(&parts.metadata, &mut parts.logs, step);
    scrubber::start(&parts.metadata, &mut parts.logs, step.now.mono);
    step.note(Note::Ready);
    for dir in parts.logs.dirs.online().map(|(dir, _)| dir).collect::<Vec<_>>() {
        parts.logs.watch_space(&parts.metadata, step, dir);
    }
}

fn open_partitions(
    parts: &mut Parts,
    step: &mut StepContext,
    mut logs: BTreeMap<LogId, RecoveredLog>,
) {
    let image = parts.metadata.image();
    let mut wanted = Vec::with_capacity(image.partition_count());
    for topic in image.topics() {
        for (index, state) in topic.partitions.iter().enumerate() {
            if state.replicas.contains(&parts.metadata.me()) {
                let log = LogId { topic: topic.id, partition: index as i32 };
                wanted.push((log, topic.name.clone(), state.leader_epoch));
            }
        }
    }

    for (log, name, epoch) in wanted {
        let high = parts.logs.marks.get(&log).copied().unwrap_or_default();
        let found = logs.remove(&log);

        if let Some(why) = parts.logs.dir_of(log).outage() {
            parts.logs.damaged.note(log, NO_ROLE);
            roles::open(parts, step, Replica::new(Log::empty(log), name, NO_ROLE, Some(why)));
            continue;
        }
        let is_truncated = match &found {
            Some(found) => parts.logs.truncations.found(step, &name, found, high),
            None => parts.logs.truncations.missing(step, &name, log, high),
        };
        let tail = found.as_ref().and_then(|found| found.truncated.as_ref());
        parts.logs.reports.recovered(
            log,
            parts.logs.lanes.placements.get(log).map(|placement| placement.dir),
            is_truncated,
            parts.logs.truncations.synced_to(log, tail),
        );

        match found {
            Some(found) => open_found(parts, step, found, name, epoch),
            None => roles::make_log(parts, step, log, name),
        }
    }

    if logs.is_empty() {
        stray_logs::all_reviewed(parts, step);
    }
    for found in logs.values() {
        stray_logs::remove_stray_log(
            &parts.metadata,
            &parts.metadata_log,
            &mut parts.logs,
            step,
            found,
        );
    }
}

fn open_found(
    parts: &mut Parts,
    step: &mut StepContext,
    found: RecoveredLog,
    name: String,
    epoch: LeaderEpoch,
) {
    let id = found.log;
    let damage = found.damage.clone().or_else(|| from_the_future(&found, epoch));
    if damage.is_some() {
        parts.logs.damaged.note(id, NO_ROLE);
    }

    let mut log = Log::recovered(&found);
    if let Some(mark) = parts.logs.marks.remove(&id) {
        // What was committed stays committed: no leader may have it truncated. Without synced
        // durability the disk may have lost some of it.
        if log.raise_high(mark.min(log.end())) {
            parts.logs.moved.insert(id);
        }
        parts.logs.marks.extend((mark > log.end()).then_some((id, mark)));
    }
    let appended_at = parts.metadata_log.end_at_start();
    roles::open(parts, step, Replica { appended_at, ..Replica::new(log, name, NO_ROLE, damage) });
    parts.logs.report_damage_at_start(&parts.metadata, step, id);
}

/// Returns an error if the log has a leader epoch that its leader has not reached. No checksum
/// covers the leader epoch of a batch, so damage to it is only detected here.
fn from_the_future(found: &RecoveredLog, epoch: LeaderEpoch) -> Option<String> {
    let newest = found.epochs.last().filter(|newest| newest.epoch > epoch)?;
    let start = newest.start;
    let newest = newest.epoch;
    Some(format!(
        "the batch at offset {start} has leader epoch {newest}, but its leader is in epoch {epoch}"
    ))
}
