//! Follows a change of the metadata: the configs, the brokers and the partitions.

use quipu_log::log::Log;
use quipu_log::replica::Role;
use quipu_metadata::Metadata;
use quipu_metadata::cache::delta::MetadataDelta;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::LogId;
use quipu_step::step_context::StepContext;

use crate::replica::Replica;
use crate::replication::throttled_replicas;
use crate::roles::{make_log, take_role};
use crate::{Replicas, startup};

impl Replicas {
    /// Follows a change of the metadata, after its deleted topics: the configs, the brokers and the partitions.
    pub fn apply(&mut self, metadata: &Metadata, step: &mut StepContext, delta: &MetadataDelta) {
        if delta.records.is_none() {
            self.forgotten.missed_history(metadata.image().next_producer_id());
        }
        if delta.has_new_configs || !delta.configured_topics.is_empty() {
            throttled_replicas::throttle_changed(metadata, &mut self.replication);
        }

        // Both may change who can be in sync, and what is committed.
        if delta.has_new_configs || !delta.brokers.is_empty() {
            let led = self.partitions.iter().filter(|(_, it)| matches!(it.role, Role::Leads(_)));
            self.touched.extend(led.map(|(log, _)| *log));
        }
        for topic in &delta.configured_topics {
            self.touched.extend(self.logs_of(*topic));
        }

        for log in &delta.partitions {
            settle_partition(metadata, self, step, *log);
        }
    }
}

/// Brings a partition in line with the metadata: creates it, and takes this broker's role in it.
fn settle_partition(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
) {
    let Some(state) = metadata.image().partition(log) else { return };
    let is_assigned = state.replicas.contains(&metadata.me());

    match replicas.partitions.get(&log) {
        Some(_) => {
            count_changes(metadata, replicas, log, state);
            take_role(metadata, replicas, step, log, state);
        }
        None if is_assigned => {
            let topic = metadata.image().topic_by_id(log.topic);
            let name = topic.map(|it| it.name.clone()).unwrap_or_default();

            if replicas.found.is_opening {
                startup::open_partition(metadata, replicas, step, log, name, state.leader_epoch);
            } else {
                make_log(metadata, replicas, step, Replica::new(Log::empty(log), name));
            }
        }
        None => {}
    }
}

/// Counts how the new state of a partition that this broker leads differs from the one that it
/// has acted on.
fn count_changes(metadata: &Metadata, replicas: &mut Replicas, log: LogId, state: &PartitionState) {
    let Some(partition) =
        replicas.partitions.get(&log).filter(|_| state.leader == Some(metadata.me()))
    else {
        return;
    };

    let changes = &mut replicas.counters.changes;
    if let Role::Leads(leading) = &partition.role {
        changes.isr_shrinks += u64::from(state.isr.len() < leading.isr().len());
        changes.isr_expands += u64::from(state.isr.len() > leading.isr().len());
    }

    let is_unclean = metadata.image().unclean_election(log) == Some(state.leader_epoch);
    changes.unclean_elections += u64::from(is_unclean && partition.epoch < state.leader_epoch);
}
