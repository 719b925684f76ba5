//! The follower's end of replication: it fetches from leaders, appends their batches, truncates its
//! logs, and reports what is on disk.

use std::collections::BTreeMap;

use crate::broker::interface::Note;
use crate::broker::log_line::{LogLine, Subject};
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::backpressure;
use crate::broker::partitions::logs::Logs;
use crate::broker::parts::Parts;
use crate::broker::remote;
use crate::broker::replication::state::Replication;
use crate::broker::replication::{apply_truncation, follower_log, old_records, throttled_replicas};
use crate::broker::step_context::StepContext;
use crate::cluster::features::FeatureLevel;
use crate::ids::{BrokerId, LogId, Offset};
use crate::peer::message::{Carried, PeerMessage};
use crate::producer_state::ProducerTable;
use crate::record::Batch;
use crate::replica::Role;
use crate::replica::follower::FollowerStep;
use crate::replica::messages::{
    FetchResult, PartitionAnswer, Position, ReplicaAnswer, ReplicaRefusal,
};

/// Handles a leader's answer. `producers` are those of the tiered logs that it restarts.
pub(crate) fn leader_answers(
    parts: &mut Parts,
    step: &mut StepContext,
    from: BrokerId,
    answer: ReplicaAnswer<Carried>,
    producers: Vec<(LogId, ProducerTable)>,
) {
    let mut producers = BTreeMap::from_iter(producers);
    let now = step.now.mono;
    let Some(asking) = parts.replication.asking.get_mut(&from) else { return };
    for (log, answer) in asking.take(now, from, answer) {
        let throttled = throttled_replicas::throttles_follower(&parts.metadata, log);
        let Some(partition) = parts.logs.partitions.get_mut(&log) else { continue };
        let Role::Follows(following) = &mut partition.role else { continue };
        let PartitionAnswer { epoch, news, about } = answer;
        if throttled && let FetchResult::Records { records, .. } = &news {
            parts.replication.throttle.took(
                now,
                log,
                records.batches.iter().map(Batch::size).sum(),
            );
        }
        let high = match &news {
            FetchResult::Records { high, .. } if epoch == following.epoch() => Some(*high),
            _ => None,
        };

        let truncations = partition.log.truncations();
        let answer = PartitionAnswer { epoch, news: news.map(|carried| carried.batches), about };
        for action in following.answered(answer, &partition.log) {
            follow_step(parts, step, log, action);
        }
        if let Some(table) = producers.remove(&log)
            && parts.logs.partitions[&log].log.truncations() > truncations
        {
            remote::producers::inherit(&mut parts.logs, step, log, table);
        }
        if let Some(high) = high {
            parts.logs.copy_fetched(&parts.metadata, step, log, high);
        }
    }
}

/// Takes a replica offline that would lose committed records, so that a person can look at it.
pub(crate) fn partition_lost(
    logs: &mut Logs,
    replication: &mut Replication,
    step: &mut StepContext,
    log: LogId,
    why: String,
    note: fn(LogLine) -> Note,
) {
    let Some(partition) = logs.partitions.get_mut(&log) else { return };
    let line = format!("{}-{} is offline: {why}", partition.topic, log.partition);
    step.note(note(Subject::replica(partition).line(line)));
    partition.offline = Some(why);
    if let Role::Follows(following) = std::mem::take(&mut partition.role) {
        replication.unfollow(following.leader(), log);
    }
}

/// Fetches from every leader without a pending fetch, and tells the others what is on disk and
/// which log start offsets are durable. Nothing is fetched while the disk is behind with what
/// was fetched before.
pub(crate) fn fetch_from_leaders(
    metadata: &Metadata,
    logs: &mut Logs,
    replication: &mut Replication,
    step: &mut StepContext,
) {
    let now = step.now.mono;
    let backlog_bytes = backpressure::follower_backlog_bytes(metadata, logs);
    let round_bytes = u32::try_from(backpressure::round_bytes(metadata, logs)).unwrap_or(u32::MAX);

    let partitions = &mut logs.partitions;
    let is_disk_behind = logs.lanes.queued_bytes().fetched >= backlog_bytes;

    replication.try_for_room(now);
    replication.try_for_quota(now);
    let Replication { asking, throttle, without_room, .. } = replication;
    let window_bytes = window_bytes(metadata, backlog_bytes, asking.len());
    let mut said = Vec::new();
    for (leader, asking) in asking {
        asking.set_paused(is_disk_behind);
        asking.set_window(window_bytes);

        let fetch = asking.ask(now, |log| {
            let partition = partitions.get_mut(&log)?;
            match &mut partition.role {
                // Its records would be fetched, and fail to be written, as fast as the leader
                // answers.
                Role::Follows(_)
                    if without_room.get(&log).is_some_and(|(from, _)| from == leader) =>
                {
                    None
                }
                Role::Follows(_)
                    if throttled_replicas::throttles_follower(metadata, log)
                        && throttle.holds_back(now, log, *leader) =>
                {
                    None
                }
                // A crash would remove the copy, so the leader must not count on any of it.
                Role::Follows(following) if partition.copy.is_some() => {
                    Some(Position { flushed: Offset(0), ..following.ask(&partition.log) })
                }
                Role::Follows(following) => Some(following.ask(&partition.log)),
                Role::Leads(_) | Role::Idle => None,
            }
        });
        let fetch = fetch.map(|mut fetch| {
            throttle.order(&mut fetch.partitions);
            fetch.max_bytes = fetch.max_bytes.min(round_bytes);
            fetch
        });
        let flushed = asking.tell(|log| {
            let partition =
                partitions.get_mut(&log).filter(|partition| partition.copy.is_none())?;
            match &mut partition.role {
                Role::Follows(following) => following.flushed(&partition.log),
                Role::Leads(_) | Role::Idle => None,
            }
        });
        said.extend(fetch.map(|fetch| (*leader, PeerMessage::ReplicaFetch(fetch))));
        said.extend(flushed.map(|flushed| (*leader, PeerMessage::ReplicaFlushed(flushed))));
    }
    said.into_iter().for_each(|(to, message)| step.send(to, message));
}

/// Returns the record bytes that each of so many leaders may have in flight to this broker, or
/// `None` until all brokers support windows. All of them together may send twice as much as may
/// wait for the disk.
fn window_bytes(metadata: &Metadata, backlog_bytes: usize, leaders: usize) -> Option<u32> {
    let bytes = 2 * backlog_bytes / leaders.max(2);

    (metadata.image().level() >= FeatureLevel::WINDOWS)
        .then(|| u32::try_from(bytes).unwrap_or(u32::MAX))
}

fn follow_step(parts: &mut Parts, step: &mut StepContext, log: LogId, action: FollowerStep) {
    let Parts { metadata, lifecycle, logs, loads, replication, .. } = parts;

    match action {
        FollowerStep::Take(batches) => {
            follower_log::take_batches(metadata, logs, replication, step, log, &batches)
        }
        FollowerStep::Cut(to) if logs.is_compacted_beyond(log, to) => {
            logs.copy_instead_of_truncating(metadata, step, log)
        }
        FollowerStep::Cut(to) => {
            logs.keep_diverged_tail(metadata, lifecycle, step, log, to);
            apply_truncation::truncate_follower(logs, step, log, to);
        }
        FollowerStep::Restart(at) => {
            logs.keep_uncompared_log(metadata, step, log);
            apply_truncation::restart_follower(
                logs,
                step,
                log,
                at,
                "its leader has deleted the older records",
            );

            logs.begin_as_compacted(metadata, step, log);
        }
        FollowerStep::Commit(high) => {
            if let Some(partition) = logs.partitions.get_mut(&log) {
                partition.heard.0 = high;
            }
            follower_log::follow_marks(logs, step, log);
        }
        FollowerStep::Start(to) => {
            if let Some(partition) = logs.partitions.get_mut(&log) {
                partition.heard.1 = to;
            }
            follower_log::follow_marks(logs, step, log);
        }
        FollowerStep::Lost { anew, to, .. }
            if apply_truncation::is_lost_by_election(metadata, logs, log) =>
        {
            logs.keep_abandoned_tail(step, log, to);

            let why = "its leader was elected without all committed records (unclean leader \
                       election)";
            apply_truncation::restart_follower(logs, step, log, anew, why);
            logs.begin_as_compacted(metadata, step, log);
        }
        FollowerStep::Lost { to, high, .. } => {
            leader_lacks_committed(logs, replication, step, log, to, high)
        }
        FollowerStep::Wait(ReplicaRefusal::Offline) => {
            old_records::read_old_records(metadata, logs, loads, step, log)
        }
        // The leader answers again once that changes.
        FollowerStep::Wait(_) => {}
    }
}

/// Handles a leader whose log agrees with this one only below `to`, although it is committed
/// below `high`.
fn leader_lacks_committed(
    logs: &mut Logs,
    replication: &mut Replication,
    step: &mut StepContext,
    log: LogId,
    to: Offset,
    high: Offset,
) {
    let Some(partition) = logs.partitions.get(&log) else { return };
    let why = format!(
        "its leader has records only up to offset {to}, but this broker knows that they were \
         committed up to offset {high}. The other disks have lost records, or a broker was \
         started on an old copy of its disk. This log was not truncated, and may be the only \
         copy. Stop this broker, move the partition's directory out of the data directory, and \
         start it again: it then copies the leader's log. Kafka's kafka-dump-log reads the \
         records from the moved .log files"
    );

    logs.truncations.ahead(log, format!("{}-{} is offline: {why}", partition.topic, log.partition));
    partition_lost(logs, replication, step, log, why, Note::LeaderLacksCommitted);
}
