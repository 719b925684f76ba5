//! This broker's role in each partition, by the committed metadata: leader, follower or none.

use crate::broker::coordinators::shard_loading;
use crate::broker::coordinators::state_topic::StateTopic;
use crate::broker::interface::Note;
use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::deletions::Deletion;
use crate::broker::partitions::log_removal::{self, Contents, Proof};
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::replica_type::Replica;
use crate::broker::partitions::{log_placement, salvaged_transactions, staying_replicas};
use crate::broker::parts::Parts;
use crate::broker::remote::lost_history;
use crate::broker::replication;
use crate::broker::replication::state::Replication;
use crate::broker::replication::{leader_updates, throttled_replicas};
use crate::broker::step_context::StepContext;
use crate::broker::waiting::delayed_answers::AnswerPart;
use crate::broker::waiting::fetch_id::FetchId;
use crate::broker::waiting::{completion, delayed_fetches};
use crate::cluster::partition::PartitionState;
use crate::ids::{BrokerId, LeaderEpoch, LogId};
use crate::log::Log;
use crate::replica::follower::Following;
use crate::replica::leader::{Leadership, Leading};
use crate::replica::refused_batches::Gaps;
use crate::replica::{Partition, Role};
use crate::storage::ops::StoreOp;
use crate::storage::placement::LogDirState;
use crate::time::Instant;
use crate::wire::ErrorCode;

/// The epoch of a partition in which this broker has not taken a role yet.
pub(crate) const NO_ROLE: LeaderEpoch = LeaderEpoch(-1);

/// What becomes of the writes that wait for a commit when a leader epoch ends.
#[derive(Clone, Copy)]
enum Waiting {
    Fails,
    Stays,
}

/// Brings a partition in line with the metadata: creates or removes it, and takes this broker's
/// role in it.
pub(crate) fn settle_partition(parts: &mut Parts, step: &mut StepContext, log: LogId) {
    let Some(state) = parts.metadata.image().partition(log) else { return };
    let here = parts.logs.partitions.contains_key(&log);
    if !state.replicas.contains(&parts.metadata.me()) {
        if let Some(replica) = parts.logs.partitions.get(&log) {
            let proof = Contents::of(replica).prove_reassigned(parts.metadata.image(), log);
            if proof.is_ok() {
                step.info(Subject::log(log).line(format!(
                    "removing the log {log:?}: it is not assigned to this broker any more"
                )));
            }

            // The other replicas have what was appended here, or may have it, so no client is
            // told that it is missing.
            give_up_role(parts, step, log, Waiting::Fails);
            remove_log(
                parts,
                step,
                log,
                proof,
                "the partition is not assigned to this broker any more",
            );
        }

        return;
    }

    let state = state.clone();
    if !here {
        let name = parts.metadata.image().topic_by_id(log.topic).map(|t| t.name.clone());
        return make_log(parts, step, log, name.unwrap_or_default());
    }

    count_changes(&parts.metadata, &mut parts.logs, log, &state);
    take_role(parts, step, log, &state);
}

/// Removes a partition, with its files if there is a proof. Refuses the requests that wait for it
/// with the reason `why`.
pub(crate) fn remove_log(
    parts: &mut Parts,
    step: &mut StepContext,
    log: LogId,
    proof: Proof,
    why: &str,
) {
    if close_log(parts, step, log, why).is_some() {
        log_removal::remove_or_keep(&mut parts.logs, step, log, proof);
    }
}

/// Creates a partition that is new on this broker.
pub(crate) fn make_log(parts: &mut Parts, step: &mut StepContext, log: LogId, name: String) {
    let index_interval_bytes = parts.metadata.topic_config(log.topic).index_interval_bytes;
    let known_at = parts.metadata.position();

    log_placement::place_log(&parts.metadata, &mut parts.logs, step, log);
    parts
        .logs
        .lanes
        .store(step, StoreOp::Create { log, name: name.clone(), index_interval_bytes, known_at });
    open(parts, step, Replica::new(Log::empty(log), name, NO_ROLE, None));
}

/// Adds a partition, and takes this broker's role in it.
pub(crate) fn open(parts: &mut Parts, step: &mut StepContext, partition: Replica) {
    let log = partition.log.id();
    parts.logs.keep(partition);
    if let Some(state) = parts.metadata.image().partition(log).cloned() {
        take_role(parts, step, log, &state);
    }
}

/// Counts how the new state of a partition that this broker leads differs from the one that it
/// has acted on.
fn count_changes(metadata: &Metadata, logs: &mut Logs, log: LogId, state: &PartitionState) {
    let Some(partition) = logs.partitions.get(&log).filter(|_| state.leader == Some(metadata.me()))
    else {
        return;
    };

    let changes = &mut logs.counters.changes;
    if let Role::Leads(leading) = &partition.role {
        changes.isr_shrinks += u64::from(state.isr.len() < leading.isr().len());
        changes.isr_expands += u64::from(state.isr.len() > leading.isr().len());
    }

    let is_unclean = metadata.image().unclean_election(log) == Some(state.leader_epoch);
    changes.unclean_elections += u64::from(is_unclean && partition.epoch < state.leader_epoch);
}

/// Takes the role that the metadata gives this broker in a partition that it has.
pub(crate) fn take_role(
    parts: &mut Parts,
    step: &mut StepContext,
    log: LogId,
    state: &PartitionState,
) {
    if may_copy_again(parts, step, log, state) {
        return;
    }
    let Parts { metadata, lifecycle, logs, replication, .. } = parts;

    logs.note_for_elections(metadata, lifecycle, step, log, state);
    staying_replicas::check_if_staying(logs, metadata, step.now.mono, log, state);

    let Some(partition) = logs.partitions.get_mut(&log) else { return };
    partition.successors = log_removal::successors(metadata.image(), state, metadata.me());

    if partition.epoch >= state.leader_epoch {
        if let Role::Leads(leading) = &mut partition.role {
            if leading.reassigned(&state.replicas) {
                leading.reassigned_at(step.now.mono);
                logs.changed_for_followers.push(log);
                logs.touched.insert(log);
            }
            if leading.decided(&state.isr, state.partition_epoch) {
                logs.touched.insert(log);
            }
        }

        return throttled_replicas::throttled_isr_changed(replication, log);
    }
    let is_offline = partition.offline.is_some();

    // The end of a reassignment begins an epoch. If no other broker has led in between, the log
    // stays as it is, and producers need not send their records again.
    let goes_on = state.leader == Some(metadata.me())
        && state.leader_epoch.0 == partition.epoch.0 + 1
        && !is_offline
        && StateTopic::named(&partition.topic).is_none();
    let waiting = if goes_on { Waiting::Stays } else { Waiting::Fails };
    (partition.epoch, partition.heard) = (state.leader_epoch, Default::default());

    // A leader whose log went offline resigns too. It would go on committing with the ISR of
    // its old epoch.
    give_up_role(parts, step, log, waiting);
    if is_offline {
        return;
    }
    match state.leader {
        None => {}
        Some(leader) if leader == parts.metadata.me() => {
            parts.logs.prepare_to_lead(step, log);
            lost_history::continue_objects(&parts.metadata, &mut parts.logs, step, log);
            lead_partition(parts, step, log, state);

            if parts.remote.is_in_use() {
                parts.remote.touch(log);
            }
        }
        Some(leader) => {
            parts.logs.prepare_to_follow(&parts.metadata, step, log, state);
            follow_partition(
                &parts.lifecycle,
                &mut parts.logs,
                &mut parts.replication,
                log,
                leader,
                state.leader_epoch,
            );
        }
    }
}

/// Gives up this broker's role in a partition. Clients that wait must look up the new leader.
fn give_up_role(parts: &mut Parts, step: &mut StepContext, log: LogId, waiting: Waiting) {
    let Parts { metadata, logs, loads, replication, coordinators, shares, .. } = parts;

    let Some(partition) = logs.partitions.get_mut(&log) else { return };
    let before = std::mem::take(&mut partition.role);
    if let Role::Follows(following) = &before {
        replication.unfollow(following.leader(), log);
    }

    if !matches!(before, Role::Leads(_)) {
        return;
    }

    shares.log_changed(log);
    logs.failing.leadership_ended(log);
    let shard_of = StateTopic::named(&partition.topic);
    let (waiting, parked) = match waiting {
        Waiting::Fails => who_waits(partition, step.now.mono, &mut logs.gaps),
        Waiting::Stays => (Vec::new(), partition.parked.iter().copied().collect()),
    };

    for part in waiting {
        let why = "the partition has a new leader epoch; the record may or may not be in its log";
        completion::part_failed(
            metadata,
            logs,
            &mut parts.waiting,
            step,
            part,
            ErrorCode::NOT_LEADER_OR_FOLLOWER,
            why,
        );
    }

    parked.into_iter().for_each(|fetch| {
        delayed_fetches::answer_fetch_now(metadata, logs, &mut parts.waiting, step, fetch)
    });

    if let Some(topic) = shard_of {
        coordinators.resign_shard(metadata, loads, step, topic, log);
    }
}

fn lead_partition(parts: &mut Parts, step: &mut StepContext, log: LogId, state: &PartitionState) {
    let Parts { metadata, lifecycle, logs, replication, .. } = parts;

    let given = Leadership {
        me: metadata.me(),
        epoch: state.leader_epoch,
        replicas: state.replicas.clone(),
        isr: state.isr.clone(),
        partition_epoch: state.partition_epoch,
    };
    let Some(partition) = logs.partitions.get_mut(&log) else { return };

    let newest = partition.log.epochs().last().map_or(LeaderEpoch(-1), |last| last.epoch);
    if newest > state.leader_epoch || newest == state.leader_epoch && state.replicas.len() > 1 {
        let why = format!(
            "its log has records of leader epoch {newest}, but the partition is only in epoch {}: \
             a disk has lost metadata, or the log is damaged. The log was not truncated. It is \
             set aside and copied again as soon as another replica leads",
            state.leader_epoch
        );

        replication::follower::partition_lost(logs, replication, step, log, why, Note::Warn);

        logs.damaged.note(log, state.leader_epoch);
        return lifecycle.beat_at(step.now.mono);
    }

    partition.role = Role::Leads(Leading::new(step.now.mono, &given, &partition.log));
    logs.truncations.leads(log, partition.log.end());
    logs.forgotten.leads(metadata.image(), &partition.log);
    let is_shard = StateTopic::named(&partition.topic).is_some();
    salvaged_transactions::abort(logs, metadata, step, log);
    logs.touched.insert(log);
    logs.changed_for_followers.push(log);

    // With a single replica, there is nothing to wait for.
    leader_updates::advance(parts, step, log);
    if is_shard {
        shard_loading::lead_shard(parts, step, log);
    }
}

fn follow_partition(
    lifecycle: &Lifecycle,
    logs: &mut Logs,
    replication: &mut Replication,
    log: LogId,
    leader: BrokerId,
    epoch: LeaderEpoch,
) {
    let Some(partition) = logs.partitions.get_mut(&log) else { return };
    partition.role = Role::Follows(Following::new(leader, epoch));
    replication.follow(leader, lifecycle.run(), log);
    logs.damaged.followed(log, epoch);
}

/// Does the same, but leaves the files to the caller. Returns the partition's topic.
fn close_log(parts: &mut Parts, step: &mut StepContext, log: LogId, why: &str) -> Option<String> {
    let Parts { metadata, logs, loads, replication, coordinators, shares, .. } = parts;

    logs.damaged.forget(log);
    logs.scrubber.forget(log);
    logs.forgotten.forget(log);
    logs.reports.forget(log);
    logs.truncations.forget(log);
    logs.marks.remove(&log);
    logs.failing.leadership_ended(log);
    logs.compactions.forget(log);
    shares.log_changed(log);

    let mut partition = logs.partitions.remove(&log)?;
    if let Role::Follows(following) = &partition.role {
        replication.unfollow(following.leader(), log);
    }

    logs.changed_for_followers.push(log);
    partition.log.clear_tail(&mut logs.tails);
    let (waiting, parked) = who_waits(&mut partition, step.now.mono, &mut logs.gaps);
    logs.tasks.checkpoints.forget(log);

    // The partition may come back to this broker before the disk has done what is on its way.
    logs.lanes.forget(log);
    for part in waiting {
        completion::part_failed(
            metadata,
            logs,
            &mut parts.waiting,
            step,
            part,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            why,
        );
    }

    parked.into_iter().for_each(|fetch| {
        delayed_fetches::answer_fetch_now(metadata, logs, &mut parts.waiting, step, fetch)
    });

    if let Some(topic) = StateTopic::named(&partition.topic) {
        coordinators.resign_shard(metadata, loads, step, topic, log);
    }
    Some(partition.topic)
}

/// Takes the requests that wait for a partition that is given up. The batches that are not
/// committed yet count as refused with a retriable error.
pub(crate) fn who_waits(
    partition: &mut Partition<AnswerPart, FetchId>,
    now: Instant,
    gaps: &mut Gaps,
) -> (Vec<AnswerPart>, Vec<FetchId>) {
    let waiting = partition.take_waiting();
    if !waiting.is_empty() {
        gaps.lost(now, &partition.topic, &partition.log, partition.log.high_watermark());
    }
    (waiting, partition.parked.iter().copied().collect())
}

/// Sets an offline log aside that is no longer needed, and creates it again as a follower.
/// Returns whether it did. The files are kept, because they may have the only copy of records
/// that the leader cannot read or has never had.
fn may_copy_again(
    parts: &mut Parts,
    step: &mut StepContext,
    log: LogId,
    state: &PartitionState,
) -> bool {
    let is_offline =
        parts.logs.partitions.get(&log).is_some_and(|partition| partition.offline.is_some());
    if !is_offline {
        return false;
    }

    let may_go = parts.logs.damaged.may_go(log, state, parts.metadata.me());
    match parts.logs.dir_of(log).state {
        LogDirState::Online if may_go => {}
        LogDirState::Online | LogDirState::Offline(_) => return false,
        LogDirState::Replaced => return recreate_replaced(parts, step, log, state, may_go),
    }

    give_up_role(parts, step, log, Waiting::Fails);
    let Some(topic) = close_log(parts, step, log, "its log here is damaged") else {
        return false;
    };
    log_placement::take_out(&mut parts.logs, step, StoreOp::SetAside { log });

    let leader = state.leader.map_or(-1, |leader| leader.0);
    step.warn(Subject::partition(&topic, log.partition).line(format!(
        "{topic}-{}: the damaged log is copied again from broker {leader}. If it has files, they \
         are kept in a directory whose name ends with .aside: `quipu log remove` deletes that once \
         this broker is in sync",
        log.partition
    )));
    make_log(parts, step, log, topic);
    true
}

/// Creates a log again whose disk was replaced, once it can be copied or no replica may have more.
/// Returns whether it did.
fn recreate_replaced(
    parts: &mut Parts,
    step: &mut StepContext,
    log: LogId,
    state: &PartitionState,
    may_go: bool,
) -> bool {
    let is_elected_anyway = state.leader == Some(parts.metadata.me())
        && parts.metadata.image().unclean_election(log) == Some(state.leader_epoch);
    if !may_go && state.replicas.len() > 1 && !is_elected_anyway {
        return false;
    }

    let path = parts.logs.dir_of(log).path.clone();
    let Some(topic) = close_log(parts, step, log, "its disk was replaced") else { return false };
    log_placement::take_out(&mut parts.logs, step, Deletion::DiskReplaced.of(log));

    let subject = Subject::partition(&topic, log.partition);
    let was = format!("{topic}-{} was on the replaced disk of {path}", log.partition);
    if may_go {
        step.info(subject.line(format!("{was}: it is copied again from its leader")));
    } else {
        let description = format!("{was}: it begins again, and its records are lost");
        step.warn(subject.line(description.clone()));
        parts.logs.truncations.lost(log, description);
    }

    make_log(parts, step, log, topic);
    true
}
