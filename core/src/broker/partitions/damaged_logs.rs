//! Damaged logs: if other replicas have a log intact, one of them becomes the leader, and this
//! broker copies the log again.
//!
//! ```text
//! a read or the cleaner meets damage ──► asks the controller, serves the rest ──► copied anew, and kept until then
//! the log is offline ──────────────────► asks, or its restart removes it from the ISR ──► set aside and copied
//! ```
//!
//! A leader that is alone in the ISR waits for a follower to catch up. If the damage keeps an
//! eligible follower from that, the leader goes offline, and that follower is elected: it has all
//! committed records. Without one, see `unreadable_tails.rs`.
//!
//! The log may be replaced once this broker is neither in the ISR nor in the ELR of the committed
//! metadata, in a leader epoch in which no leader knows what the log contains. The leader of that
//! epoch has all committed records, and cannot take this broker for in sync before it has all of
//! them again.

use std::collections::BTreeMap;

use crate::broker::cluster::Cluster;
use crate::broker::logs::Logs;
use crate::broker::partitions::unreadable_tails::UnreadableTail;
use crate::broker::step_context::StepContext;
use crate::broker::{Broker, Replica};
use crate::cluster::features::FeatureLevel;
use crate::cluster::partition::PartitionState;
use crate::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use crate::peer::message::ToController;
use crate::record::Batch;
use crate::replica::Role;
use crate::storage::ops::{LogFailure, StoreOp};

/// The damaged logs on this broker.
#[derive(Debug, Default)]
pub(crate) struct DamagedLogs {
    /// The logs that another replica can repair, each with the newest leader epoch in which a
    /// leader may know what the log contains.
    heard_in: BTreeMap<LogId, LeaderEpoch>,
    /// The damage that no other replica can repair: a description, and an offset that it lies
    /// below.
    beyond_repair: BTreeMap<LogId, (String, Offset)>,
    pub(super) unreadable_tails: BTreeMap<LogId, UnreadableTail>,
    /// The damage that reads of an earlier run have met, until the logs are opened.
    met_before: BTreeMap<LogId, String>,
}

impl DamagedLogs {
    pub(crate) fn new(met_before: BTreeMap<LogId, String>) -> DamagedLogs {
        DamagedLogs { met_before, ..DamagedLogs::default() }
    }

    /// Adds a damaged log. Leaders up to the epoch `heard_in` may know how far it goes.
    pub(crate) fn note(&mut self, log: LogId, heard_in: LeaderEpoch) {
        self.heard_in.insert(log, heard_in);
    }

    /// Adds damage in the only replica of a partition, and logs it unless an earlier read has met
    /// the same.
    fn note_beyond_repair(&mut self, step: &mut StepContext, partition: &Replica, why: &str) {
        let log = partition.log.id();
        let known = self.beyond_repair.insert(log, (why.to_string(), partition.log.end()));

        if known.is_none_or(|(known, _)| known != why) {
            step.warn(format!(
                "{}-{} is damaged: {why}. The damaged records cannot be read, and no other \
                 replica has them. All other records are served",
                partition.topic, log.partition
            ));
        }
    }

    /// Notes that this broker follows the partition in this epoch, so that the leader may learn
    /// what the log contains.
    pub(crate) fn followed(&mut self, log: LogId, epoch: LeaderEpoch) {
        self.heard_in.entry(log).and_modify(|heard_in| *heard_in = epoch.max(*heard_in));
    }

    /// Forgets a removed log.
    pub(crate) fn forget(&mut self, log: LogId) {
        self.heard_in.remove(&log);
        self.beyond_repair.remove(&log);
        self.unreadable_tails.remove(&log);
    }

    /// Returns whether the log may be replaced: `me` is neither in the ISR nor in the ELR, and the
    /// leader does not know what the log contains.
    pub(super) fn may_go(&self, log: LogId, state: &PartitionState, me: BrokerId) -> bool {
        let by_another = state.leader.is_some_and(|leader| leader != me);
        let counts = state.isr.contains(&me) || state.elr.contains(&me);
        by_another
            && !counts
            && self.heard_in.get(&log).is_some_and(|heard_in| state.leader_epoch > *heard_in)
    }
}

impl Logs {
    /// Returns the partitions with damaged logs on this broker, as `topic-partition`: those that
    /// are offline, and those with unreadable records. A log that has more than its leader's is
    /// offline, but not damaged.
    pub(crate) fn damaged_partitions(&self) -> impl Iterator<Item = String> {
        let is_damaged = |log: &LogId, partition: &Replica| {
            let below = self.damaged.beyond_repair.get(log);
            partition.offline.is_some() && !self.truncations.is_ahead(*log)
                || self.damaged.heard_in.contains_key(log)
                || below.is_some_and(|(_, end)| partition.log.start() < *end)
        };
        let damaged =
            self.partitions.iter().filter(move |(log, partition)| is_damaged(log, partition));
        damaged.map(|(log, partition)| format!("{}-{}", partition.topic, log.partition))
    }

    /// Reports a log that the start has found offline, or the only replica's damage that an earlier
    /// run has met.
    pub(crate) fn report_damage_at_start(
        &mut self,
        cluster: &Cluster,
        step: &mut StepContext,
        log: LogId,
    ) {
        let met_before = self.damaged.met_before.remove(&log);
        let Some(partition) = self.partitions.get(&log) else { return };
        let is_shared =
            cluster.image().partition(log).is_some_and(|state| state.replicas.len() > 1);

        // The partition is no longer offline if it is being copied from another replica already.
        if let Some(damage) = &partition.offline {
            let name = format!("{}-{}", partition.topic, log.partition);
            let remedy = if is_shared {
                "It is copied again as soon as another replica leads".to_string()
            } else {
                format!(
                    "Restore the file from a copy, or start once with --salvage {name} to keep \
                     what precedes the damage"
                )
            };
            step.warn(format!("{name} is offline: {damage}. The log was not truncated. {remedy}"));
        } else if let Some(why) = met_before.filter(|_| !is_shared) {
            self.damaged.note_beyond_repair(step, partition, &why);
        }
    }

    /// Handles damage in a log that is in use. Reads of the damaged records fail; the rest is
    /// served until the log is replaced.
    pub(crate) fn log_damaged(
        &mut self,
        cluster: &mut Cluster,
        step: &mut StepContext,
        log: LogId,
        why: &str,
    ) {
        let Some(partition) = self.partitions.get(&log) else { return };
        let is_shared = match &partition.role {
            Role::Leads(leading) => leading.is_shared(),
            Role::Follows(_) => true,
            Role::Idle => return,
        };
        if !is_shared {
            return self.damaged.note_beyond_repair(step, partition, why);
        }
        if self.damaged.heard_in.contains_key(&log) {
            return;
        }
        step.warn(format!(
            "{}-{} is damaged on this broker: {why}. As soon as another replica is in sync, this \
             broker copies the log from there",
            partition.topic, log.partition
        ));
        self.damaged.note(log, partition.epoch);
        cluster.member.beat_at(step.now.mono);
    }
}

impl Cluster {
    /// Asks the active controller to replace this broker where its log is damaged. This is repeated
    /// with each heartbeat until it is done.
    pub(crate) fn ask_to_be_replaced(&mut self, logs: &Logs, step: &mut StepContext) {
        let request = |log: &LogId| {
            let state = self.image().partition(*log).filter(|state| state.replicas.len() > 1)?;
            let is_offline =
                logs.partitions.get(log).is_some_and(|partition| partition.offline.is_some());

            // The only in-sync replica may have records that the others can still copy.
            (is_offline || state.isr != [self.me]).then_some((*log, state.leader_epoch))
        };

        // All of them are sent: a log that nobody can replace stays here for good, and must not
        // hide the others.
        let needed: Vec<_> = logs.damaged.heard_in.keys().filter_map(request).collect();
        for some in needed.chunks(self.bounds.damaged_at_once) {
            self.tell_controller(step, ToController::Damaged(self.member.run, some.to_vec()));
        }
    }
}

impl Broker {
    /// Handles damage that keeps a follower from catching up. If this broker is alone in the ISR
    /// and the follower is eligible, neither would ever commit a record again.
    pub(crate) fn follower_blocked(
        &mut self,
        step: &mut StepContext,
        log: LogId,
        follower: BrokerId,
    ) {
        let Some(state) = self.cluster.image().partition(log) else { return };
        let Some(partition) = self.logs.partitions.get(&log) else { return };
        let Role::Leads(leading) = &partition.role else { return };

        // A crash may have cost the follower records that only this log has, behind the damage.
        let has_committed = leading
            .progress()
            .any(|(id, at)| id == follower && at.records().at() >= partition.log.high_watermark());
        let can_lead =
            state.isr == [self.cluster.me] && state.elr.contains(&follower) && has_committed;
        if !can_lead || self.cluster.image().level() < FeatureLevel::COMPARED_LOGS {
            return;
        }

        let message = format!(
            "its damage keeps broker {follower} from catching up, which becomes the leader"
        );
        self.take_offline(step, &LogFailure { log, full: false, message });
    }

    /// Corrects the leader epochs of batches that were read for a follower. No checksum covers
    /// them, and the follower would refuse such a batch for ever.
    pub(crate) fn correct_epochs(
        &mut self,
        step: &mut StepContext,
        log: LogId,
        batches: &mut [Batch],
    ) {
        let Some(partition) = self.logs.partitions.get(&log) else { return };
        let epochs = partition.log.epochs();
        let mut damage = None;

        for batch in batches {
            let header = *batch.header();
            let first = epochs.of(header.base_offset);
            let last = epochs.of(header.last_offset());
            let Some((first, last)) = first.zip(last) else { continue };

            if !(first..=last).contains(&header.leader_epoch) {
                let at = header.base_offset;
                let has = header.leader_epoch;
                damage = Some(format!(
                    "the batch at offset {at} has leader epoch {has} instead of {last}"
                ));
                batch.stamp(at, last);
            }
        }

        if let Some(why) = damage {
            self.logs.log_damaged(&mut self.cluster, step, log, &why);
        }
    }

    /// Sets an offline log aside that is no longer needed, and creates it again as a follower.
    /// Returns whether it did. The files are kept, because they may have the only copy of records
    /// that the leader cannot read or has never had.
    pub(crate) fn may_copy_again(
        &mut self,
        step: &mut StepContext,
        log: LogId,
        state: &PartitionState,
    ) -> bool {
        let is_offline =
            self.logs.partitions.get(&log).is_some_and(|partition| partition.offline.is_some());
        if !is_offline || !self.logs.damaged.may_go(log, state, self.cluster.me) {
            return false;
        }

        self.give_up_role(step, log);
        let Some(topic) = self.close_log(step, log, "its log here is damaged") else {
            return false;
        };
        self.logs.lanes.store(step, StoreOp::SetAside { log });

        let leader = state.leader.map_or(-1, |leader| leader.0);
        step.warn(format!(
            "{topic}-{}: the damaged log is copied again from broker {leader}. If it has files, \
             they are kept in a directory whose name ends with .aside: delete that once this \
             broker is in sync",
            log.partition
        ));
        self.make_log(step, log, topic);
        true
    }
}
