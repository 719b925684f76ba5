//! Says whether a broker can be stopped without any client noticing.

use quipu_base::balancer::reasons::Exclusion;
use quipu_client::TopicPartition;
use quipu_protocol::wire::messages::metadata::{MetadataResponse, MetadataResponsePartition};

use crate::balancer;
use crate::cluster_view::ClusterView;
use crate::connection::Connection;
use crate::error::AdminError;
use crate::health::{self, finding};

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

/// Returns the first reason why a broker must not be stopped, if there is one. Other brokers in
/// maintenance count as stopped, since their operators were told that they may be.
pub async fn hindrance(cluster: &Connection, broker: i32) -> Result<Option<Hindrance>, AdminError> {
    let status = balancer::status(cluster).await?;
    let stays =
        |id: i32| id != broker && balancer::exclusion(&status, id) != Some(Exclusion::Maintenance);
    let metadata = cluster.metadata(None).await?;
    let min_insync = health::min_insync(cluster, &metadata).await?;

    let of_partition = |(topic, state): (&str, &MetadataResponsePartition)| {
        let partition = TopicPartition::new(topic, state.partition_index);
        let others = state.isr_nodes.iter().filter(|id| stays(**id)).count();
        let configured = min_insync.get(topic).map_or(1, |needed| *needed as usize);
        let needed = configured.min(state.replica_nodes.len());

        match () {
            () if state.replica_nodes.len() == 1 => Some(Hindrance::OnlyReplica(partition)),
            () if others < needed => Some(Hindrance::TooFewInSync { partition, needed, others }),
            () => (state.leader_id == broker).then_some(Hindrance::Leads(partition)),
        }
    };
    let mut own = finding::partitions(&metadata).filter(|(_, it)| it.isr_nodes.contains(&broker));
    if let Some(found) = own.find_map(of_partition) {
        return Ok(Some(found));
    }

    let view = ClusterView::describe(cluster, &metadata).await;
    let quorum = view.quorum.as_ref().map_err(|why| AdminError::QuorumUnknown(why.clone()))?;
    let voters = &quorum.state.current_voters;
    let needed = voters.len() / 2 + 1;
    let is_up = |id: i32| !view.silent.contains_key(&id);
    let others = voters.iter().filter(|it| stays(it.replica_id) && is_up(it.replica_id));
    let others = others.filter(|it| health::keeps_up(quorum, it)).count();

    let is_voter = voters.iter().any(|voter| voter.replica_id == broker);
    Ok((is_voter && others < needed).then_some(Hindrance::Quorum { needed, others }))
}

/// Counts the partitions in which a broker's replica is not in sync.
pub fn replicas_behind(metadata: &MetadataResponse, broker: i32) -> usize {
    let own = finding::partitions(metadata).filter(|(_, it)| it.replica_nodes.contains(&broker));
    own.filter(|(_, it)| !it.isr_nodes.contains(&broker)).count()
}
