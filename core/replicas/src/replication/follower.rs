//! The follower's end of replication: it fetches from leaders, appends their batches, truncates its
//! logs, and reports what is on disk.

use std::collections::BTreeMap;

use quipu_log::replica::Role;
use quipu_log::replica::follower::FollowerStep;
use quipu_log::replica::messages::{
    FetchResult, PartitionAnswer, Position, ReplicaAnswer, ReplicaRefusal,
};
use quipu_metadata::Metadata;
use quipu_protocol::ids::{BrokerId, LogId, Offset};
use quipu_protocol::producer_state::ProducerTable;
use quipu_protocol::record::Batch;
use quipu_step::interface::Note;
use quipu_step::peer::message::{Carried, PeerMessage};
use quipu_step::step_context::StepContext;

use crate::Replicas;
use crate::replication::{
    Replication, apply_truncation, follower_log, old_records, throttled_replicas,
};
use crate::tiered::producers;

impl Replicas {
    /// Handles a leader's answer. `producers` are those of the tiered logs that it restarts.
    pub fn leader_answers(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        from: BrokerId,
        answer: ReplicaAnswer<Carried>,
        producers: Vec<(LogId, ProducerTable)>,
    ) {
        // The records would pile up in memory. They are fetched again once the disk responds.
        if self.disk_hangs(metadata, step.now.mono) {
            return;
        }

        let mut tables = BTreeMap::from_iter(producers);
        let now = step.now.mono;
        let Some(asking) = self.replication.asking.get_mut(&from) else { return };
        for (log, answer) in asking.take(now, from, answer) {
            let throttled = throttled_replicas::throttles_follower(metadata, log);
            let Some(partition) = self.partitions.get_mut(&log) else { continue };
            let Role::Follows(following) = &mut partition.role else { continue };
            let PartitionAnswer { epoch, news, about } = answer;
            if throttled && let FetchResult::Records { records, .. } = &news {
                self.replication.throttle.took(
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
            let answer =
                PartitionAnswer { epoch, news: news.map(|carried| carried.batches), about };
            for action in following.answered(answer, &partition.log) {
                follow_step(metadata, self, step, log, action);
            }
            if let Some(table) = tables.remove(&log)
                && self.partitions[&log].log.truncations() > truncations
            {
                producers::inherit(self, step, log, table);
            }
            if let Some(high) = high {
                self.copy_fetched(metadata, step, log, high);
            }
        }
    }
}

/// Fetches from every leader without a pending fetch, and tells the others what is on disk and
/// which log start offsets are durable. Nothing is fetched while the disk is behind with what
/// was fetched before.
pub(crate) fn fetch_from_leaders(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
) {
    let now = step.now.mono;
    let backlog_bytes = replicas.follower_backlog_bytes(metadata);
    let round_bytes = u32::try_from(replicas.round_bytes(metadata)).unwrap_or(u32::MAX);

    let partitions = &mut replicas.partitions;
    let is_disk_behind = replicas.lanes.queued_bytes().fetched >= backlog_bytes;

    replicas.replication.try_for_room(now);
    replicas.replication.try_for_quota(now);
    let Replication { asking, throttle, without_room, .. } = &mut replicas.replication;
    let window_bytes = window_bytes(backlog_bytes, asking.len());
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

/// Returns the record bytes that each of so many leaders may have in flight to this broker. All of
/// them together may send twice as much as may wait for the disk.
fn window_bytes(backlog_bytes: usize, leaders: usize) -> u32 {
    let bytes = 2 * backlog_bytes / leaders.max(2);

    u32::try_from(bytes).unwrap_or(u32::MAX)
}

fn follow_step(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    action: FollowerStep,
) {
    match action {
        FollowerStep::Take(batches) => {
            follower_log::take_batches(metadata, replicas, step, log, &batches)
        }
        FollowerStep::Cut(to) if replicas.is_compacted_beyond(log, to) => {
            replicas.copy_instead_of_truncating(metadata, step, log)
        }
        FollowerStep::Cut(to) => {
            replicas.keep_diverged_tail(metadata, step, log, to);
            apply_truncation::truncate_follower(replicas, step, log, to);
        }
        FollowerStep::Restart(at) => {
            replicas.keep_uncompared_log(metadata, step, log);
            apply_truncation::restart_follower(
                replicas,
                step,
                log,
                at,
                "its leader has deleted the older records",
            );

            replicas.begin_as_compacted(metadata, step, log);
        }
        FollowerStep::Commit(high) => {
            if let Some(partition) = replicas.partitions.get_mut(&log) {
                partition.heard.0 = high;
            }
            follower_log::follow_marks(replicas, step, log);
        }
        FollowerStep::Start(to) => {
            if let Some(partition) = replicas.partitions.get_mut(&log) {
                partition.heard.1 = to;
            }
            follower_log::follow_marks(replicas, step, log);
        }
        FollowerStep::Lost { anew, to, high }
            if apply_truncation::is_lost_by_election(metadata, replicas, log) =>
        {
            replicas.keep_abandoned_tail(step, log, to..high);

            let why = "its leader was elected without all committed records (unclean leader \
                       election)";
            apply_truncation::restart_follower(replicas, step, log, anew, why);
            replicas.begin_as_compacted(metadata, step, log);
        }
        FollowerStep::Lost { to, high, .. } => {
            leader_lacks_committed(replicas, step, log, to, high)
        }
        FollowerStep::Wait(ReplicaRefusal::Offline) => {
            old_records::read_old_records(metadata, replicas, step, log)
        }
        // The leader answers again once that changes.
        FollowerStep::Wait(_) => {}
    }
}

/// Handles a leader whose log agrees with this one only below `to`, although it is committed
/// below `high`.
fn leader_lacks_committed(
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    to: Offset,
    high: Offset,
) {
    let Some(partition) = replicas.partitions.get_mut(&log) else { return };
    let why = format!(
        "its leader has records only up to offset {to}, but this broker knows that they were \
         committed up to offset {high}. The other disks have lost records, or a broker was \
         started on an old copy of its disk. This log was not truncated, and may be the only \
         copy. Stop this broker, move the partition's directory out of the data directory, and \
         start it again: it then copies the leader's log. Kafka's kafka-dump-log reads the \
         records from the moved .log files"
    );

    step.note(Note::LeaderLacksCommitted(partition.line(format!("{partition} is offline: {why}"))));
    partition.condition.outran_leader(why);

    if let Role::Follows(following) = std::mem::take(&mut partition.role) {
        replicas.replication.unfollow(following.leader(), log);
    }
}
