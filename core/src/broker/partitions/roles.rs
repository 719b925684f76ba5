//! This broker's role in each partition, by the committed metadata: leader, follower or none.

use crate::broker::cluster::Cluster;
use crate::broker::coordinators::state_topics::StateTopic;
use crate::broker::interface::Note;
use crate::broker::logs::Logs;
use crate::broker::start::Phase;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::delayed_answers::Part;
use crate::broker::waiting::delayed_fetches::FetchId;
use crate::broker::{Broker, Replica};
use crate::cluster::partition::PartitionState;
use crate::ids::{BrokerId, LeaderEpoch, LogId, TopicId};
use crate::log::Log;
use crate::replica::follower::Following;
use crate::replica::leader::{Leadership, Leading};
use crate::replica::messages::Incarnation;
use crate::replica::refused_batches::Gaps;
use crate::replica::{Partition, Role};
use crate::storage::ops::StoreOp;
use crate::time::Instant;
use crate::wire::error::ErrorCode;

/// The epoch of a partition in which this broker has not taken a role yet.
pub(crate) const NO_ROLE: LeaderEpoch = LeaderEpoch(-1);

impl Logs {
    /// Returns the partitions of a topic that are on this broker.
    pub(crate) fn logs_of(&self, topic: TopicId) -> Vec<LogId> {
        let all = LogId { topic, partition: 0 }..=LogId { topic, partition: i32::MAX };
        self.partitions.range(all).map(|(log, _)| *log).collect()
    }

    /// Returns the partition for a request that reads or writes it, or why this broker cannot serve
    /// it.
    pub(crate) fn usable(
        &self,
        cluster: &Cluster,
        log: LogId,
    ) -> Result<&Replica, (ErrorCode, String)> {
        if let Phase::Dead(why) = &self.phase {
            return Err((ErrorCode::KAFKA_STORAGE_ERROR, why.clone()));
        }
        let Some(partition) = self.partitions.get(&log) else {
            return Err(match cluster.image().partition(log) {
                Some(state) => elsewhere(state),
                None => {
                    let why = "this broker has no replica of that topic or partition";
                    (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why.into())
                }
            });
        };
        if let Some(why) = &partition.offline {
            return Err((
                ErrorCode::KAFKA_STORAGE_ERROR,
                format!("the partition is offline: {why}"),
            ));
        }
        if matches!(partition.role, Role::Leads(_)) {
            return Ok(partition);
        }
        Err(match cluster.image().partition(log) {
            Some(state) => elsewhere(state),
            None => (ErrorCode::NOT_LEADER_OR_FOLLOWER, "another broker leads it".into()),
        })
    }

    /// Returns the partition for a consumer, which may also read committed records from a follower
    /// (KIP-392).
    pub(crate) fn readable(
        &self,
        cluster: &Cluster,
        log: LogId,
    ) -> Result<&Replica, (ErrorCode, String)> {
        let followed = self.partitions.get(&log).filter(|p| matches!(p.role, Role::Follows(_)));
        match followed.filter(|partition| partition.offline.is_none() && self.is_ready()) {
            Some(partition) => Ok(partition),
            None => self.usable(cluster, log),
        }
    }
}

impl Broker {
    /// Brings a partition in line with the metadata: creates or removes it, and takes this broker's
    /// role in it.
    pub(crate) fn settle_partition(&mut self, step: &mut StepContext, log: LogId) {
        let Some(state) = self.cluster.image().partition(log) else { return };
        let here = self.logs.partitions.contains_key(&log);
        if !state.replicas.contains(&self.cluster.me) {
            if here {
                step.info(format!(
                    "removing the log {log:?}: it is not assigned to this broker any more"
                ));
                // The other replicas have what was appended here, or may have it, so no client is
                // told that it is missing.
                self.give_up_role(step, log);
                self.remove_log(step, log, "the partition is not assigned to this broker any more");
            }
            return;
        }
        let state = state.clone();
        if !here {
            let name = self.cluster.image().topic_by_id(log.topic).map(|t| t.name.clone());
            return self.make_log(step, log, name.unwrap_or_default());
        }
        self.count_changes(log, &state);
        self.take_role(step, log, &state);
    }

    /// Counts how the new state of a partition that this broker leads differs from the one that it
    /// has acted on.
    fn count_changes(&mut self, log: LogId, state: &PartitionState) {
        let Some(partition) =
            self.logs.partitions.get(&log).filter(|_| state.leader == Some(self.cluster.me))
        else {
            return;
        };
        let changes = &mut self.logs.counters.changes;
        if let Role::Leads(leading) = &partition.role {
            changes.isr_shrinks += u64::from(state.isr.len() < leading.isr().len());
            changes.isr_expands += u64::from(state.isr.len() > leading.isr().len());
        }
        let is_unclean = self.cluster.image().unclean_election(log) == Some(state.leader_epoch);
        changes.unclean_elections += u64::from(is_unclean && partition.epoch < state.leader_epoch);
    }

    /// Takes the role that the metadata gives this broker in a partition that it has.
    pub(crate) fn take_role(&mut self, step: &mut StepContext, log: LogId, state: &PartitionState) {
        if self.may_copy_again(step, log, state) {
            return;
        }
        self.logs.note_for_elections(&mut self.cluster, step, log, state);

        let Some(partition) = self.logs.partitions.get_mut(&log) else { return };
        if partition.epoch >= state.leader_epoch {
            if let Role::Leads(leading) = &mut partition.role {
                if leading.reassigned(&state.replicas) {
                    self.logs.news.push(log);
                    self.logs.touched.insert(log);
                }
                if leading.decided(&state.isr, state.partition_epoch) {
                    self.logs.touched.insert(log);
                }
            }
            return self.throttled_isr_changed(log);
        }
        (partition.epoch, partition.heard) = (state.leader_epoch, Default::default());
        let is_offline = partition.offline.is_some();

        // A leader whose log went offline resigns too. It would go on committing with the ISR of
        // its old epoch.
        self.give_up_role(step, log);
        if is_offline {
            return;
        }
        match state.leader {
            None => {}
            Some(leader) if leader == self.cluster.me => {
                self.logs.prepare_to_lead(step, log);
                self.lead_partition(step, log, state);
            }
            Some(leader) => {
                self.logs.prepare_to_follow(&self.cluster, step, log, state);
                self.follow_partition(log, leader, state.leader_epoch);
            }
        }
    }

    /// Gives up this broker's role in a partition. Clients that wait must look up the new leader.
    pub(crate) fn give_up_role(&mut self, step: &mut StepContext, log: LogId) {
        let Some(partition) = self.logs.partitions.get_mut(&log) else { return };
        let before = std::mem::take(&mut partition.role);
        if let Role::Follows(following) = &before {
            self.replication.unfollow(following.leader(), log);
        }
        if !matches!(before, Role::Leads(_)) {
            return;
        }
        self.shares.log_changed(log);
        self.logs.failing.leadership_ended(log);
        let shard_of = StateTopic::named(&partition.topic);
        let (waiting, parked) = who_waits(partition, (step.now.mono, &mut self.logs.gaps));
        for part in waiting {
            let why =
                "the partition has a new leader epoch; the record may or may not be in its log";
            self.waiting.part_failed(
                &mut self.logs,
                step,
                part,
                ErrorCode::NOT_LEADER_OR_FOLLOWER,
                why,
            );
        }
        parked.into_iter().for_each(|fetch| {
            self.waiting.answer_fetch_now(&self.cluster, &mut self.logs, step, fetch)
        });
        if let Some(topic) = shard_of {
            self.coordinators.resign_shard(step, topic, log);
        }
    }

    fn lead_partition(&mut self, step: &mut StepContext, log: LogId, state: &PartitionState) {
        let given = Leadership {
            me: self.cluster.me,
            epoch: state.leader_epoch,
            replicas: state.replicas.clone(),
            isr: state.isr.clone(),
            partition_epoch: state.partition_epoch,
        };
        let Some(partition) = self.logs.partitions.get_mut(&log) else { return };
        let newest = partition.log.epochs().last().map_or(LeaderEpoch(-1), |last| last.epoch);
        if newest > state.leader_epoch || newest == state.leader_epoch && state.replicas.len() > 1 {
            let why = format!(
                "its log has records of leader epoch {newest}, but the partition is only in epoch \
                 {}: a disk has lost metadata, or the log is damaged. The log was not truncated. \
                 It is set aside and copied again as soon as another replica leads",
                state.leader_epoch
            );
            self.partition_lost(step, log, why, Note::Warn);
            self.logs.damaged.note(log, state.leader_epoch);
            return self.cluster.member.beat_at(step.now.mono);
        }
        partition.role = Role::Leads(Leading::new(step.now.mono, &given, &partition.log));
        self.logs.truncations.leads(log, partition.log.end());
        let is_shard = StateTopic::named(&partition.topic).is_some();
        self.logs.touched.insert(log);
        self.logs.news.push(log);
        // With a single replica, there is nothing to wait for.
        self.advance(step, log);
        if is_shard {
            self.lead_shard(step, log);
        }
    }

    fn follow_partition(&mut self, log: LogId, leader: BrokerId, epoch: LeaderEpoch) {
        let Some(partition) = self.logs.partitions.get_mut(&log) else { return };
        partition.role = Role::Follows(Following::new(leader, epoch));
        self.replication.follow(leader, self.cluster.member.run, log);
        self.logs.damaged.followed(log, epoch);
    }

    /// Removes a partition and its files, and refuses the requests that wait for it with the reason
    /// `why`.
    pub(crate) fn remove_log(&mut self, step: &mut StepContext, log: LogId, why: &str) {
        if self.close_log(step, log, why).is_some() {
            self.logs.lanes.store(step, StoreOp::Remove { log });
        }
    }

    /// Does the same, but leaves the files to the caller. Returns the partition's topic.
    pub(super) fn close_log(
        &mut self,
        step: &mut StepContext,
        log: LogId,
        why: &str,
    ) -> Option<String> {
        self.logs.damaged.forget(log);
        self.logs.reports.forget(log);
        self.logs.truncations.forget(log);
        self.logs.marks.remove(&log);
        self.logs.failing.leadership_ended(log);
        self.logs.compactions.forget(log);
        self.shares.log_changed(log);
        let mut partition = self.logs.partitions.remove(&log)?;
        if let Role::Follows(following) = &partition.role {
            self.replication.unfollow(following.leader(), log);
        }
        self.logs.news.push(log);
        partition.log.clear_tail(&mut self.logs.tails);
        let (waiting, parked) = who_waits(&mut partition, (step.now.mono, &mut self.logs.gaps));
        self.logs.tasks.checkpoints.forget(log);
        // The partition may come back to this broker before the disk has done what is on its way.
        self.logs.lanes.forget(log);
        for part in waiting {
            self.waiting.part_failed(
                &mut self.logs,
                step,
                part,
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                why,
            );
        }
        parked.into_iter().for_each(|fetch| {
            self.waiting.answer_fetch_now(&self.cluster, &mut self.logs, step, fetch)
        });
        if let Some(topic) = StateTopic::named(&partition.topic) {
            self.coordinators.resign_shard(step, topic, log);
        }
        Some(partition.topic)
    }

    /// Updates the active brokers and their runs after brokers have come or gone. This may change
    /// who can be in sync.
    pub(crate) fn brokers_changed(&mut self, step: &StepContext) {
        let active = self.cluster.image().brokers().iter().filter(|(_, r)| r.is_active());
        let active = active.map(|(id, r)| (*id, Incarnation(r.incarnation))).collect();
        let before = std::mem::replace(&mut self.cluster.alive, active);
        // A broker that stops in order has handed over its partitions, so there is nothing that
        // clients could be in doubt about.
        let brokers = self.cluster.image().brokers();
        for id in before.into_keys().filter(|id| !self.cluster.alive.contains_key(id)) {
            let in_order = brokers.get(&id).is_none_or(|r| r.stopping);
            self.waiting.metadata.left(id, in_order, step.now.mono);
        }
        let led = self.logs.partitions.iter().filter(|(_, p)| matches!(p.role, Role::Leads(_)));
        self.logs.touched.extend(led.map(|(log, _)| *log));
    }
}

/// Takes the requests that wait for a partition that is given up. The batches that are not
/// committed yet count as refused with a retriable error.
fn who_waits(
    partition: &mut Partition<Part, FetchId>,
    (now, gaps): (Instant, &mut Gaps),
) -> (Vec<Part>, Vec<FetchId>) {
    let waiting = partition.take_waiting();
    if !waiting.is_empty() {
        gaps.lost(now, &partition.topic, &partition.log, partition.log.high_watermark());
    }
    (waiting, partition.parked.iter().copied().collect())
}

fn elsewhere(state: &PartitionState) -> (ErrorCode, String) {
    let who = state.leader.map_or("nobody".to_string(), |leader| format!("broker {leader}"));
    (ErrorCode::NOT_LEADER_OR_FOLLOWER, format!("the partition is led by {who}"))
}

impl Broker {
    /// Creates a partition that is new on this broker.
    pub(crate) fn make_log(&mut self, step: &mut StepContext, log: LogId, name: String) {
        let index_interval_bytes = self.cluster.topic_config(log.topic).index_interval_bytes;
        let known_at = self.cluster.controller.position();
        self.logs.lanes.store(
            step,
            StoreOp::Create { log, name: name.clone(), index_interval_bytes, known_at },
        );
        self.open(step, Replica::new(Log::empty(log), name, NO_ROLE, None));
    }
}
