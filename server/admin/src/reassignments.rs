//! Plans, starts, lists and cancels the moves of replicas between brokers.

pub mod assignments;
mod cordons;
pub mod log_dirs;
pub mod outcome;
pub mod placement;
pub mod progress;

use std::collections::BTreeMap;

use quipu_base::health::finding;
use quipu_client::{Target, TopicPartition};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ReassignablePartition,
    ReassignableTopic,
};
use quipu_protocol::wire::messages::metadata::{MetadataResponse, MetadataResponsePartition};

use self::cordons::cordoned;
use self::placement::{Constraints, Move, place};
use self::progress::{Partition, Reassignment, list_all};
use crate::connection::Connection;
use crate::error::{AdminError, BrokerError};
use crate::offsets;
use crate::topics::why_not_listed;

/// The most partitions that one request moves.
const MOVED_AT_ONCE: usize = 1_000;

/// A choice of partitions. An empty list stands for all.
#[derive(Clone, Debug, Default)]
pub struct PartitionFilter {
    /// The names of the topics.
    pub topics: Vec<String>,
    /// The partitions of each of them.
    pub partitions: Vec<i32>,
}

/// Where the replicas of some partitions are to be.
#[derive(Clone, Debug, Default)]
pub struct Goal {
    /// The partitions that may move.
    pub filter: PartitionFilter,
    /// The brokers that lose all their replicas.
    pub from: Vec<i32>,
    /// The brokers that get them; if it is empty, all that run and are not cordoned. Without
    /// `from`, all replicas are spread evenly over these.
    pub to: Vec<i32>,
    /// The number of replicas of each partition. `None` keeps the present number.
    pub replication_factor: Option<i16>,
}

/// Returns the partitions to move, with their present and new replicas. Replicas that a
/// reassignment in progress removes do not count as present.
pub async fn plan(cluster: &Connection, goal: &Goal) -> Result<Vec<Move>, AdminError> {
    if let Some(&broker) = goal.to.iter().find(|id| goal.from.contains(id)) {
        return Err(AdminError::SourceIsDestination { broker });
    }

    let metadata = cluster.metadata(None).await?;
    let running: Vec<i32> = metadata.brokers.iter().map(|broker| broker.node_id).collect();
    if let Some(&broker) = goal.to.iter().find(|id| !running.contains(id)) {
        return Err(AdminError::BrokerNotRunning { broker, running });
    }

    let ongoing = list_all(cluster).await?;
    let mut chosen = match goal.filter.chosen(&metadata) {
        Err(AdminError::TopicNotListed { topic }) => {
            return Err(why_not_listed(cluster, &topic).await);
        }
        chosen => chosen?,
    };

    for (topic, p) in &mut chosen {
        if let Some(state) = ongoing.get(&(topic.clone(), p.partition_index)) {
            p.replica_nodes.retain(|id| !state.removing.contains(id));
        }
    }

    let is_left = |id: &i32| !goal.from.contains(id);
    chosen.retain(|(_, p)| goal.from.is_empty() || !p.replica_nodes.iter().all(is_left));

    let mut open = if goal.to.is_empty() { running } else { Vec::new() };
    open.retain(is_left);
    let cordoned = cordoned(cluster, &metadata, &[&open[..], &goal.to].concat()).await;
    open.retain(|id| !cordoned.contains(id));

    for id in &goal.to {
        if !open.contains(id) {
            open.push(*id);
        }
    }

    let replicas = goal.replication_factor.and_then(|n| usize::try_from(n).ok());
    let spread = !goal.to.is_empty() && goal.from.is_empty();
    let keeping = match spread {
        true => open.clone(),
        // Replicas that need not move stay where they are, even on a broker that is down for a
        // while.
        false => chosen.iter().flat_map(|(_, p)| p.replica_nodes.clone()).filter(is_left).collect(),
    };

    let placed = place(&metadata, &chosen, &Constraints { open, keeping, replicas, spread });
    respect_cordons(placed, &cordoned)
}

/// Starts the moves of a plan. The brokers copy the replicas afterwards.
pub async fn start(cluster: &Connection, moves: &[Move]) -> Result<(), AdminError> {
    let replicas = moves.iter().map(|m| ((m.topic.clone(), m.partition), Some(m.to.clone())));
    alter(cluster, replicas.collect()).await
}

/// Returns the reassignments in progress. [`progress::measure`] adds how much is copied.
pub async fn list(
    cluster: &Connection,
    filter: &PartitionFilter,
) -> Result<BTreeMap<Partition, Reassignment>, AdminError> {
    let mut all = list_all(cluster).await?;
    all.retain(|(topic, partition), _| filter.contains(topic, *partition));
    Ok(all)
}

/// Cancels the reassignments in progress, and returns their partitions.
pub async fn cancel(
    cluster: &Connection,
    filter: &PartitionFilter,
) -> Result<Vec<Partition>, AdminError> {
    // A misspelt topic must not pass for one without reassignments.
    filter.chosen(&cluster.metadata(None).await?)?;

    let partitions: Vec<Partition> = list(cluster, filter).await?.into_keys().collect();
    alter(cluster, partitions.iter().map(|of| (of.clone(), None)).collect()).await?;
    Ok(partitions)
}

impl PartitionFilter {
    fn chosen(
        &self,
        metadata: &MetadataResponse,
    ) -> Result<Vec<(String, MetadataResponsePartition)>, AdminError> {
        for topic in &self.topics {
            let Some(found) =
                metadata.topics.iter().find(|found| found.name.as_ref() == Some(topic))
            else {
                return Err(AdminError::TopicNotListed { topic: topic.clone() });
            };

            offsets::chosen(found, &self.partitions)?;
        }

        let all = finding::partitions(metadata).map(|(name, p)| (name.to_owned(), p.clone()));
        let mut chosen: Vec<_> =
            all.filter(|(name, p)| self.contains(name, p.partition_index)).collect();

        chosen.sort_by(|(a, p), (b, q)| (a, p.partition_index).cmp(&(b, q.partition_index)));
        Ok(chosen)
    }

    fn contains(&self, topic: &String, partition: i32) -> bool {
        (self.topics.is_empty() || self.topics.contains(topic))
            && (self.partitions.is_empty() || self.partitions.contains(&partition))
    }
}

/// Refuses moves that give a cordoned broker a new replica, before any partition has moved. If
/// there are no moves because brokers are missing, names the cordoned ones.
fn respect_cordons(
    placed: Result<Vec<Move>, AdminError>,
    cordoned: &[i32],
) -> Result<Vec<Move>, AdminError> {
    let moves = placed.map_err(|why| match cordoned {
        [] => why,
        _ => AdminError::WithCordons { cause: Box::new(why), brokers: cordoned.to_vec() },
    })?;

    let gets_replica = |id: &&i32| moves.iter().any(|m| m.to.contains(id) && !m.from.contains(id));
    match cordoned.iter().find(gets_replica) {
        Some(id) => Err(AdminError::BrokerCordoned { broker: *id }),
        None => Ok(moves),
    }
}

/// Requests new replicas for partitions. `None` cancels the reassignment of a partition.
async fn alter(
    cluster: &Connection,
    changes: BTreeMap<Partition, Option<Vec<i32>>>,
) -> Result<(), AdminError> {
    let timeout_ms = cluster.timeout_ms();
    let changes: Vec<_> = changes.into_iter().collect();
    let mut wrong = Vec::new();

    for some in changes.chunks(MOVED_AT_ONCE) {
        let mut topics: Vec<ReassignableTopic> = Vec::new();
        for ((topic, partition_index), replicas) in some.iter().cloned() {
            if topics.last().is_none_or(|last| last.name != topic) {
                topics.push(ReassignableTopic { name: topic, partitions: Vec::new() });
            }
            let last = topics.last_mut().expect("a topic was begun");
            last.partitions.push(ReassignablePartition { partition_index, replicas });
        }

        let request =
            AlterPartitionReassignmentsRequest { timeout_ms, topics, ..Default::default() };
        let r: AlterPartitionReassignmentsResponse =
            cluster.send(Target::Controller, request).await?;
        BrokerError::check(r.error_code, r.error_message.as_deref())?;

        for topic in r.responses {
            let failed = topic.partitions.into_iter().filter(|p| p.error_code.is_err());
            // A reassignment to be cancelled may have completed meanwhile.
            let failed = failed.filter(|p| p.error_code != ErrorCode::NO_REASSIGNMENT_IN_PROGRESS);
            wrong.extend(failed.map(|p| AdminError::Partition {
                partition: TopicPartition::new(topic.name.as_str(), p.partition_index),
                cause: BrokerError { code: p.error_code, message: p.error_message },
            }));
        }
    }

    AdminError::check_all(wrong)
}
