//! The decisions of `quipu cluster maintenance`: whether a broker can be stopped without any client
//! noticing. The command line and the simulator both follow them.

use quipu_protocol::wire::messages::describe_quorum::ReplicaState;
use quipu_protocol::wire::messages::metadata::{MetadataResponse, MetadataResponsePartition};

use crate::interface::TopicPartition;

/// Why a broker must not be stopped yet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Hindrance {
    /// It has the only replica of a partition.
    #[error(
        "it has the only replica of {0}, which would be offline. `quipu cluster reassign --topic {topic} \
         --replication-factor 2` adds one",
        topic = .0.topic
    )]
    OnlyReplica(TopicPartition),
    /// Too few other replicas of a partition are in sync.
    #[error(
        "{partition} needs {needed} in-sync replicas to take writes, and has {others} without it. \
         `quipu cluster health` says which are missing or in maintenance"
    )]
    TooFewInSync {
        /// The partition.
        partition: TopicPartition,
        /// `min.insync.replicas`.
        needed: usize,
        /// The other replicas that are in sync.
        others: usize,
    },
    /// It leads a partition.
    #[error("it still leads {0}")]
    Leads(TopicPartition),
    /// The other voters that run are no majority.
    #[error(
        "the metadata quorum needs {needed} voters, and only {others} others keep up and are not in \
         maintenance"
    )]
    Quorum {
        /// A majority of the voters.
        needed: usize,
        /// The other voters that keep up.
        others: usize,
    },
}

/// A broker that is to be stopped.
#[derive(Clone, Debug)]
pub struct PlannedStop {
    /// Its id.
    pub broker: i32,
    /// The brokers in maintenance. They count as stopped, since their operators were told that they
    /// may be.
    pub in_maintenance: Vec<i32>,
}

impl PlannedStop {
    /// Returns the first partition that still needs the broker. `min_insync` returns
    /// `min.insync.replicas` of a topic.
    pub fn hindrance_in_partitions(
        &self,
        metadata: &MetadataResponse,
        min_insync: impl Fn(&str) -> usize,
    ) -> Option<Hindrance> {
        let of_partition = |(topic, state): (&str, &MetadataResponsePartition)| {
            let partition = TopicPartition::new(topic, state.partition_index);
            let others = state.isr_nodes.iter().filter(|id| self.stays(**id)).count();
            let needed = min_insync(topic).min(state.replica_nodes.len());

            match () {
                () if state.replica_nodes.len() == 1 => Some(Hindrance::OnlyReplica(partition)),
                () if others < needed => {
                    Some(Hindrance::TooFewInSync { partition, needed, others })
                }
                () => (state.leader_id == self.broker).then_some(Hindrance::Leads(partition)),
            }
        };

        let mut own = partitions(metadata).filter(|(_, it)| it.isr_nodes.contains(&self.broker));
        own.find_map(of_partition)
    }

    /// Returns the hindrance if the metadata quorum needs the broker.
    pub fn hindrance_in_quorum(
        &self,
        voters: &[ReplicaState],
        keeps_up: impl Fn(&ReplicaState) -> bool,
    ) -> Option<Hindrance> {
        let needed = voters.len() / 2 + 1;
        let others = voters.iter().filter(|it| self.stays(it.replica_id) && keeps_up(it)).count();
        let is_voter = voters.iter().any(|voter| voter.replica_id == self.broker);

        (is_voter && others < needed).then_some(Hindrance::Quorum { needed, others })
    }

    fn stays(&self, id: i32) -> bool {
        id != self.broker && !self.in_maintenance.contains(&id)
    }
}

/// Counts the partitions in which a broker's replica is not in sync.
pub fn replicas_behind(metadata: &MetadataResponse, broker: i32) -> usize {
    let own = partitions(metadata).filter(|(_, it)| it.replica_nodes.contains(&broker));
    own.filter(|(_, it)| !it.isr_nodes.contains(&broker)).count()
}

fn partitions(
    metadata: &MetadataResponse,
) -> impl Iterator<Item = (&str, &MetadataResponsePartition)> {
    let named = metadata.topics.iter().filter_map(|it| Some((it.name.as_deref()?, &it.partitions)));
    named.flat_map(|(name, partitions)| partitions.iter().map(move |state| (name, state)))
}
