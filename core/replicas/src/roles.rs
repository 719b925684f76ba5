//! This broker's role in each partition, by the committed metadata: leader, follower or none.

use std::collections::btree_map::Entry;

use quipu_log::log::Log;
use quipu_log::replica::Role;
use quipu_log::replica::follower::Following;
use quipu_log::replica::leader::{Leadership, Leading};
use quipu_metadata::Metadata;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_protocol::wire::ErrorCode;
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::StoreOp;
use quipu_storage::placement::LogDirState;

use crate::Replicas;
use crate::cleanup::deletions::Deletion;
use crate::cleanup::unassigned::Unassigned;
use crate::damage::loss_ledger::Loss;
use crate::damage::{salvaged_transactions, staying_replicas};
use crate::disks::log_placement;
use crate::events::Event;
use crate::replica::{NO_ROLE, Replica};
use crate::replication::{leader_updates, throttled_replicas};
use crate::task_timers::PeriodicTask;
use crate::tiered::lost_history;
use crate::waiting::completion::WaitingRequests;

/// What becomes of the writes that wait for a commit when a leader epoch ends.
#[derive(Clone, Copy)]
enum Waiting {
    Fails,
    Stays,
}

/// Ends this broker's part in a partition. The log stays until the collector removes it, or it is
/// assigned again.
fn unassign(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext, log: LogId) {
    let Entry::Vacant(entry) = replicas.unassigned.entry(log) else { return };
    entry.insert(Unassigned::new(step.now.mono));

    let replica = replicas.partitions.get_mut(&log).expect("a partition that is here");
    replica.is_unrecorded &= !replica.is_compared();
    // It takes a role again even if it returns within the epoch that it knows.
    replica.epoch = NO_ROLE;

    // The other replicas have what was appended here, or may have it, so no client is told that it
    // is missing.
    give_up_role(metadata, replicas, step, log, Waiting::Fails);

    // Consumers may also wait at a follower.
    let replica = replicas.partitions.get_mut(&log).expect("a partition that is here");
    let why = "the partition is not assigned to this broker any more";
    let parked = WaitingRequests::fetches_at(replica);
    parked.refuse(metadata, replicas, step, ErrorCode::NOT_LEADER_OR_FOLLOWER, why);

    replicas.changed_for_followers.push(log);
    replicas.tasks.run_soon(step.now.mono, PeriodicTask::Collection);
}

/// Creates the files of a replica that is new on this broker, and opens it.
pub(crate) fn make_log(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    replica: Replica,
) {
    let log = replica.log.id();
    let name = replica.topic.clone();
    let index_interval_bytes = metadata.topic_config(log.topic).index_interval_bytes;
    let known_at = metadata.position();

    log_placement::place_log(metadata, replicas, step, log);
    replicas.lanes.store(step, StoreOp::Create { log, name, index_interval_bytes, known_at });
    open(metadata, replicas, step, replica);
}

/// Adds a replica, and takes this broker's role in it.
pub(crate) fn open(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    mut replica: Replica,
) {
    let log = replica.log.id();
    assert!(!replicas.partitions.contains_key(&log), "{log:?} is opened twice");

    if let Some(stored) = replicas.found.high_watermarks.remove(&log) {
        replica.stored_high_watermark = Some(stored);
    }
    if replica.condition.awaits_replacement() {
        replicas.to_report.insert(log);
    }
    replicas.partitions.insert(log, replica);

    if let Some(state) = metadata.image().partition(log) {
        take_role(metadata, replicas, step, log, state);
    }
}

/// Takes the role that the metadata gives this broker in a partition that it has.
pub(crate) fn take_role(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    state: &PartitionState,
) {
    let is_assigned = state.replicas.contains(&metadata.me());
    if is_assigned {
        replicas.unassigned.remove(&log);
        if may_copy_again(metadata, replicas, step, log, state) {
            return;
        }
    }

    replicas.note_for_elections(metadata, log, state);
    staying_replicas::check_if_staying(metadata, replicas, step.now.mono, log, state);
    if !is_assigned {
        return unassign(metadata, replicas, step, log);
    }

    let Some(partition) = replicas.partitions.get_mut(&log) else { return };

    if partition.epoch >= state.leader_epoch {
        if let Role::Leads(leading) = &mut partition.role {
            if leading.reassigned(&state.replicas) {
                leading.reassigned_at(step.now.mono);
                replicas.changed_for_followers.push(log);
                replicas.touched.insert(log);
            }
            if leading.decided(&state.isr, state.partition_epoch) {
                replicas.touched.insert(log);
            }
        }

        return throttled_replicas::throttled_isr_changed(&mut replicas.replication, log);
    }
    let is_offline = partition.is_offline();

    // The end of a reassignment begins an epoch. If no other broker has led in between, the log
    // stays as it is, and producers need not send their records again.
    let goes_on = state.leader == Some(metadata.me())
        && state.leader_epoch.0 == partition.epoch.0 + 1
        && !is_offline
        && StateTopic::named(&partition.topic).is_none();
    let waiting = if goes_on { Waiting::Stays } else { Waiting::Fails };
    (partition.epoch, partition.heard) = (state.leader_epoch, Default::default());
    partition.read_for.clear();

    // A leader whose log went offline resigns too. It would go on committing with the ISR of
    // its old epoch.
    give_up_role(metadata, replicas, step, log, waiting);
    if is_offline {
        return;
    }
    match state.leader {
        None => {}
        Some(leader) if leader == metadata.me() => {
            replicas.prepare_to_lead(step, log);
            lost_history::continue_objects(metadata, replicas, step, log);
            lead_partition(metadata, replicas, step, log, state);
        }
        Some(leader) => {
            replicas.prepare_to_follow(metadata, step, log, state);

            let Some(partition) = replicas.partitions.get_mut(&log) else { return };
            partition.role = Role::Follows(Following::new(leader, state.leader_epoch));
            partition.condition.followed_in(state.leader_epoch);
            replicas.replication.follow(leader, metadata.run(), log);
        }
    }
}

/// Gives up this broker's role in a partition. Clients that wait must look up the new leader.
fn give_up_role(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    waiting: Waiting,
) {
    let Some(partition) = replicas.partitions.get_mut(&log) else { return };
    let before = std::mem::take(&mut partition.role);
    if let Role::Follows(following) = &before {
        replicas.replication.unfollow(following.leader(), log);
    }

    if !matches!(before, Role::Leads(_)) {
        return;
    }

    replicas.failing.leadership_ended(log);
    let shard_of = StateTopic::named(&partition.topic);
    let waiting = match waiting {
        Waiting::Fails => WaitingRequests::take(partition, step.now.mono, &mut replicas.gaps),
        Waiting::Stays => WaitingRequests::fetches_at(partition),
    };

    let why = "the partition has a new leader epoch; the record may or may not be in its log";
    waiting.refuse(metadata, replicas, step, ErrorCode::NOT_LEADER_OR_FOLLOWER, why);
    replicas.events.push_back(Event::Resigned { log, shard_of });
}

fn lead_partition(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    state: &PartitionState,
) {
    let given = Leadership {
        me: metadata.me(),
        epoch: state.leader_epoch,
        replicas: state.replicas.clone(),
        isr: state.isr.clone(),
        partition_epoch: state.partition_epoch,
    };
    let Some(partition) = replicas.partitions.get_mut(&log) else { return };

    let newest = partition.log.epochs().last().map_or(LeaderEpoch(-1), |last| last.epoch);
    if newest > state.leader_epoch || newest == state.leader_epoch && state.replicas.len() > 1 {
        let why = format!(
            "its log has records of leader epoch {newest}, but the partition is only in epoch {}: \
             a disk has lost metadata, or the log is damaged. The log was not truncated. It is \
             set aside and copied again as soon as another replica leads",
            state.leader_epoch
        );

        step.warn(partition.line(format!("{partition} is offline: {why}")));
        partition.condition.go_offline(why, state.leader_epoch);
        return replicas.report_damage_soon(log);
    }

    partition.role = Role::Leads(Leading::new(step.now.mono, &given, &partition.log));
    partition.truncated.leads(&mut replicas.losses, log, partition.log.end());
    partition.forgotten.leads(metadata.image(), &partition.log);

    salvaged_transactions::abort(metadata, replicas, step, log);
    replicas.touched.insert(log);
    replicas.changed_for_followers.push(log);

    // With a single replica, there is nothing to wait for.
    leader_updates::advance(metadata, replicas, step, log);
    replicas.events.push_back(Event::Leads(log));
}

/// Drops a replica, and refuses the requests that wait at it with the reason `why`. Its files stay.
/// Returns its topic.
pub(crate) fn close_log(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    why: &str,
) -> Option<String> {
    let mut replica = replicas.partitions.remove(&log)?;
    replica.log.clear_tail(&mut replicas.tails);

    // The partition may come back to this broker before the work that is under way has ended.
    replicas.unassigned.remove(&log);
    replicas.scrubber.forget(log);
    replicas.losses.forget_log(log);
    replicas.failing.leadership_ended(log);
    replicas.forget_compaction(log);
    replicas.tasks.checkpoints.forget(log);
    replicas.lanes.forget(log);

    if let Role::Follows(following) = &replica.role {
        replicas.replication.unfollow(following.leader(), log);
    }
    replicas.changed_for_followers.push(log);

    let waiting = WaitingRequests::take(&mut replica, step.now.mono, &mut replicas.gaps);
    waiting.refuse(metadata, replicas, step, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why);
    replicas.events.push_back(Event::Resigned { log, shard_of: StateTopic::named(&replica.topic) });

    Some(replica.topic)
}

/// Sets an offline log aside that is no longer needed, and creates it again as a follower.
/// Returns whether it did. The files are kept, because they may have the only copy of records
/// that the leader cannot read or has never had.
fn may_copy_again(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    state: &PartitionState,
) -> bool {
    let Some(replica) = replicas.partitions.get(&log).filter(|it| it.is_offline()) else {
        return false;
    };

    let may_go = replica.condition.may_be_replaced(state, metadata.me());
    match replicas.dir_of(log).state {
        LogDirState::Online if may_go => {}
        LogDirState::Online | LogDirState::Offline(_) => return false,
        LogDirState::Replaced => {
            return recreate_replaced(metadata, replicas, step, log, state, may_go);
        }
    }

    give_up_role(metadata, replicas, step, log, Waiting::Fails);
    let Some(topic) = close_log(metadata, replicas, step, log, "its log here is damaged") else {
        return false;
    };
    log_placement::take_out(replicas, step, StoreOp::SetAside { log });

    let leader = state.leader.map_or(-1, |leader| leader.0);
    step.warn(Subject::partition(&topic, log.partition).line(format!(
        "{topic}-{}: the damaged log is copied again from broker {leader}. If it has files, they \
         are kept in a directory whose name ends with .aside: `quipu log remove` deletes that once \
         this broker is in sync",
        log.partition
    )));
    make_log(metadata, replicas, step, Replica::new(Log::empty(log), topic));
    true
}

/// Creates a log again whose disk was replaced, once it can be copied or no replica may have more.
/// Returns whether it did.
fn recreate_replaced(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    state: &PartitionState,
    may_go: bool,
) -> bool {
    let is_elected_anyway = state.leader == Some(metadata.me())
        && metadata.image().unclean_election(log) == Some(state.leader_epoch);
    if !may_go && state.replicas.len() > 1 && !is_elected_anyway {
        return false;
    }

    let path = replicas.dir_of(log).path.clone();
    let Some(topic) = close_log(metadata, replicas, step, log, "its disk was replaced") else {
        return false;
    };
    log_placement::take_out(replicas, step, Deletion::DiskReplaced.of(log));

    let subject = Subject::partition(&topic, log.partition);
    let was = format!("{topic}-{} was on the replaced disk of {path}", log.partition);

    if may_go {
        step.info(subject.line(format!("{was}: it is copied again from its leader")));
    } else {
        let description = format!("{was}: it begins again, and its records are lost");
        step.warn(subject.line(description.clone()));
        replicas.losses.note(Loss::new(log, &topic, Offset(0)..Offset(0), description));
    }

    make_log(metadata, replicas, step, Replica::new(Log::empty(log), topic));
    true
}
