//! Unclean elections and salvages of partitions that stay offline.
//!
//! The only eligible replica may be offline and have records that no other one has, or have been on
//! a replaced disk. No broker can know that its last records were never acknowledged, so an operator
//! holds an unclean election. It must lose no acknowledged record.
//!
//! A partition without an intact replica is salvaged once its producers have ended. That may cost the
//! records from the first damaged one on, and S39 still demands their bytes.

use quipu_client::TopicPartition;
use quipu_core::broker::Broker;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::{BrokerId, LogId};

use super::client_process::User;
use super::clock::Clock;
use super::log_directory::log_of;
use super::operator_mistakes::OPERATOR_WAITS;
use super::{Phase, World};
use crate::committed_partitions::place;
use crate::coverage::sometimes;
use crate::workload::Workload;
use crate::workload::unclean_elector::UncleanElector;

impl World {
    /// Starts an operator for each such partition, once all faults are healed.
    pub(super) fn elect_instead_of_offline_replicas(&mut self) {
        let Some(newest) = self.servers.newest() else { return };
        let mut waiting = Vec::new();

        for (topic, index, state) in newest.image().partitions() {
            let log = LogId { topic: topic.id, partition: index };

            if self.waits_for_offline_replica(log, state) || self.waits_since_recovery(state) {
                waiting.push((
                    log,
                    TopicPartition::new(topic.name.as_str(), index),
                    state.replicas.len(),
                ));
            }
        }

        let is_healed = self.phase == Phase::Rest && !self.faults_last();
        for (log, partition, replicas) in waiting {
            if replicas == 1 {
                self.history.impaired.insert(partition);
            } else if is_healed
                && !self.history.is_impaired(&partition)
                && !self.watch.is_let_go(log)
            {
                // This concerns only the claims about steps: followers discard their logs after
                // such an election.
                self.watch.let_go(log);
                self.start_operator(Box::new(UncleanElector::new(partition)));
            }
        }
    }

    /// Returns whether a disk was replaced, and a partition has waited for such an operator since.
    pub(super) fn needs_operator_for_replaced_disk(&self, of: &TopicPartition) -> bool {
        let topic = self.servers.newest().and_then(|broker| broker.image().topic(&of.topic));
        let Some(topic) = topic else { return false };

        let log = LogId { topic: topic.id, partition: of.partition };
        let state = topic.partitions.get(of.partition as usize);

        self.struck.contains_key("one disk is replaced")
            && state.is_some_and(|state| self.waits_for_offline_replica(log, state))
    }

    /// Returns whether recovered metadata has left no replica eligible. It has also taken changes of
    /// the ISR that were never committed.
    fn waits_since_recovery(&self, state: &PartitionState) -> bool {
        self.struck.contains_key("majority lost")
            && self.queue.now() > self.since.max(self.last_start) + OPERATOR_WAITS
            && state.leader.is_none()
            && state.elr.is_empty()
    }

    fn waits_for_offline_replica(&self, log: LogId, state: &PartitionState) -> bool {
        let (None, [only]) = (state.leader, &state.elr[..]) else { return false };

        let is_on_replaced_disk = |broker: &Broker| {
            !broker.is_online(broker.placement(log).dir) && !broker.has_offline_dir()
        };
        if self.servers[place(*only)].broker().is_some_and(is_on_replaced_disk) {
            return true;
        }

        let end_at = |id: &BrokerId| Some(self.servers.get(place(*id))?.broker()?.log(log)?.end());
        let is_shorter = |id: &BrokerId| end_at(id).is_some_and(|end| Some(end) < end_at(only));
        let is_longest = state.replicas.iter().all(|id| id == only || is_shorter(id));

        let mut logs = self.servers[place(*only)].broker().into_iter().flat_map(Broker::logs);
        let is_offline = logs.any(|(kept, _, is_offline)| is_offline && kept.id() == log);

        is_longest && is_offline && self.watch.is_log_damaged(place(*only), log)
    }

    pub(super) fn start_operator(&mut self, operator: Box<dyn Workload>) {
        let user = self.users.len();
        let clock = Clock { started_at: 0, drift_ppm: 0, off_ms: 0 };

        self.users.push(User::new(
            user,
            self.rng.bits(),
            clock,
            operator,
            self.plan.metadata_max_age_ms,
        ));
        self.with_user(user, |user, outside| user.start(outside));
    }

    /// Restarts each broker that has a damaged log of an impaired partition with `--salvage`.
    pub(super) fn salvage_impaired_partitions(&mut self) {
        let partitions = self.plan.partitions().into_iter();
        let impaired: Vec<TopicPartition> = partitions
            .map(|(topic, index)| TopicPartition::new(topic, index))
            .filter(|partition| self.history.impaired.contains(partition))
            .collect();

        for server in 0..self.servers.len() {
            let damaged: Vec<&TopicPartition> = impaired
                .iter()
                .filter(|partition| self.has_damaged_log(server, partition))
                .collect();
            if damaged.is_empty() {
                continue;
            }

            for partition in damaged {
                self.servers[server].flags.salvage.push(partition.to_string());

                if let Some(from) = self.first_damaged_offset(server, partition) {
                    self.history.excuse_from(partition.clone(), from);
                }
            }

            sometimes("operators: the last replica is salvaged");
            self.kill(server, false, 100);
        }
    }

    /// Returns the first damaged offset in the segments that a single broker still has.
    fn first_damaged_offset(&self, server: usize, partition: &TopicPartition) -> Option<i64> {
        let beginning = format!("{partition}-");
        let paths = self.servers[server].disk.paths_in(|dir| dir.starts_with(&beginning));

        paths.keys().filter_map(|path| self.first_damage.get(path)).min().copied()
    }

    fn has_damaged_log(&self, server: usize, partition: &TopicPartition) -> bool {
        let beginning = format!("{partition}-");
        let paths = self.servers[server].disk.paths_in(|dir| dir.starts_with(&beginning));
        let mut logs = paths.keys().filter_map(|path| log_of(path.split_once('/')?.0));

        logs.any(|log| self.watch.models[server].damaged.contains(&log))
    }
}
