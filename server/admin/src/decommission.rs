//! Takes a broker out of its cluster: cordons it, and plans the moves of its replicas. The cordon and
//! the reassignments are all the state that there is, so the work can be taken up again at any point.

use std::collections::BTreeSet;

use quipu_client::{Target, TopicPartition};
use quipu_core::config::cordon::CORDONED_LOG_DIRS;
use quipu_core::ids::BrokerId;
use quipu_core::wire::messages::describe_log_dirs::{
    DescribeLogDirsRequest, DescribeLogDirsResponse,
};
use quipu_core::wire::messages::metadata::{MetadataResponse, MetadataResponsePartition};

use crate::acls;
use crate::cluster_view::ClusterView;
use crate::configs::{self, ConfigChanges, Mode, ResourceKind};
use crate::connection::Connection;
use crate::error::{AdminError, Obstacle, accepted};
use crate::reassignments::placement::Move;
use crate::reassignments::progress::{Partition, list_all};
use crate::reassignments::{self, Goal};

/// What is left to do until a broker can leave.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The moves that have yet to be started.
    pub moves: Vec<Move>,
    /// Whether it serves clients.
    pub is_running: bool,
    /// Whether it is registered.
    pub is_registered: bool,
    /// The number of the other voters, if it has a vote.
    pub other_voters: Option<usize>,
}

/// Returns what is left to do. Fails if a partition would lose a replica or its records.
pub async fn plan(cluster: &Connection, broker: i32) -> Result<Plan, AdminError> {
    let refuse = |obstacle| AdminError::Decommission { broker, obstacle };

    let metadata = cluster.metadata(None).await?;
    let view = ClusterView::describe(cluster, &metadata).await;
    let quorum = view.quorum.as_ref().map_err(|why| AdminError::QuorumUnknown(why.clone()))?;
    let voters = &quorum.state.current_voters;
    let is_voter = voters.iter().any(|voter| voter.replica_id == broker);
    let is_running = is_listed(&metadata, broker) && !view.silent.contains_key(&broker);

    if is_voter && voters.len() == 1 {
        return Err(refuse(Obstacle::OnlyVoter));
    }
    if let Some(partition) = without_source(&metadata, broker) {
        return Err(refuse(Obstacle::LastCopy(partition)));
    }
    if is_running && let Some(topic) = hidden_topic(cluster, &metadata, broker).await? {
        return Err(refuse(Obstacle::HiddenTopic(topic)));
    }

    let goal = Goal { from: vec![broker], ..Goal::default() };
    let plan = Plan {
        moves: reassignments::plan(cluster, &goal).await.map_err(|why| explain(why, broker))?,
        is_running,
        is_registered: view.brokers.iter().any(|it| it.id == broker),
        other_voters: is_voter.then(|| voters.len() - 1),
    };

    let has_replicas = partitions(&metadata).any(|(_, it)| it.replica_nodes.contains(&broker));
    if !plan.is_registered && !is_voter && !has_replicas {
        return Err(refuse(Obstacle::Unknown));
    }
    Ok(plan)
}

/// Keeps new replicas away from a running broker.
pub async fn cordon(cluster: &Connection, broker: i32) -> Result<(), AdminError> {
    let set = vec![(CORDONED_LOG_DIRS.to_owned(), "*".to_owned())];
    alter(cluster, broker, &ConfigChanges { set, ..ConfigChanges::default() }).await
}

/// Returns the reassignments in progress in which a broker has a part, whoever has started them.
pub async fn under_way(cluster: &Connection, broker: i32) -> Result<Vec<Move>, AdminError> {
    let all = list_all(cluster).await?.into_iter();
    let own = all.filter(|(_, state)| state.replicas.contains(&broker));

    let moves = own.map(|((topic, partition), state)| {
        let without = |others: &[i32]| {
            state.replicas.iter().copied().filter(|id| !others.contains(id)).collect()
        };
        Move { topic, partition, from: without(&state.adding), to: without(&state.removing) }
    });
    Ok(moves.collect())
}

/// Cancels the moves away from a broker, and lifts its cordon. Returns their partitions.
pub async fn cancel(cluster: &Connection, broker: i32) -> Result<Vec<Partition>, AdminError> {
    let moves = under_way(cluster, broker).await?.into_iter();
    let away: Vec<Partition> =
        moves.filter(|it| !it.to.contains(&broker)).map(|it| (it.topic, it.partition)).collect();
    reassignments::call_off(cluster, &away).await?;

    if !is_listed(&cluster.metadata(Some(&[])).await?, broker) {
        return Err(AdminError::CordonStays { broker, cancelled: away.len() });
    }

    let delete = vec![CORDONED_LOG_DIRS.to_owned()];
    alter(cluster, broker, &ConfigChanges { delete, ..ConfigChanges::default() }).await?;
    Ok(away)
}

async fn alter(
    cluster: &Connection,
    broker: i32,
    changes: &ConfigChanges,
) -> Result<(), AdminError> {
    configs::alter(cluster, ResourceKind::Broker, &broker.to_string(), changes, Mode::Apply).await
}

fn is_listed(metadata: &MetadataResponse, broker: i32) -> bool {
    metadata.brokers.iter().any(|it| it.node_id == broker)
}

fn partitions(
    metadata: &MetadataResponse,
) -> impl Iterator<Item = (&str, &MetadataResponsePartition)> {
    metadata.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|it| (topic.name.as_deref().unwrap_or_default(), it))
    })
}

/// Returns a partition of the broker that has no leader to copy from.
fn without_source(metadata: &MetadataResponse, broker: i32) -> Option<TopicPartition> {
    let mut own = partitions(metadata).filter(|(_, it)| it.replica_nodes.contains(&broker));
    own.find(|(_, it)| it.leader_id < 0)
        .map(|(topic, it)| TopicPartition::new(topic, it.partition_index))
}

/// Returns a topic on the broker's disks that this user may not describe, and so cannot move.
async fn hidden_topic(
    cluster: &Connection,
    metadata: &MetadataResponse,
    broker: i32,
) -> Result<Option<String>, AdminError> {
    if !acls::are_enforced(cluster).await {
        return Ok(None);
    }

    let request = DescribeLogDirsRequest { topics: None };
    let response: DescribeLogDirsResponse =
        cluster.send(Target::Broker(BrokerId(broker)), request).await?;
    accepted(response.error_code, &None)?;

    let visible: BTreeSet<&str> = partitions(metadata).map(|(topic, _)| topic).collect();
    let mut stored = response.results.into_iter().flat_map(|dir| dir.topics).map(|it| it.name);
    Ok(stored.find(|topic| !visible.contains(topic.as_str())))
}

/// Replaces the advice about the flags of `reassign`.
fn explain(error: AdminError, broker: i32) -> AdminError {
    match error {
        AdminError::WithCordons { cause, brokers } => {
            AdminError::WithCordons { cause: Box::new(explain(*cause, broker)), brokers }
        }
        AdminError::TooFewBrokers { topic, partition, wanted, .. } => {
            let partition = TopicPartition::new(topic, partition);
            AdminError::Decommission {
                broker,
                obstacle: Obstacle::TooFewBrokers { partition, wanted },
            }
        }
        other => other,
    }
}
