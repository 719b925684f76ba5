//! Moves the leaders of partitions, and with them coordinators. The new leader becomes the preferred
//! one, so that the cluster does not undo the move.

use quipu_admin::connection::Connection;
use quipu_admin::elections::{self, ElectionType};
use quipu_admin::error::BrokerError;
use quipu_admin::reassignments::placement::Move;
use quipu_admin::{reassignments, topics};
use quipu_base::topic_names::{GROUP_OFFSETS, TRANSACTION_STATE};
use quipu_client::Target;
use quipu_coordinators::coordinator::partition_for;
use quipu_protocol::wire::messages::find_coordinator::{
    FindCoordinatorRequest, FindCoordinatorResponse,
};
use quipu_protocol::wire::messages::metadata::{MetadataResponse, MetadataResponsePartition};

use super::error::FaultError;
use crate::dev::readiness::{AllBrokers, until};

/// What has a coordinator, with its key type in FindCoordinator.
#[derive(Clone, Copy)]
pub(super) enum Coordinated {
    Group = 0,
    TransactionalId = 1,
}

/// Moves the leader of one partition, or those of all. Returns the moves once all brokers know them.
pub(super) async fn move_leaders(
    brokers: &AllBrokers,
    topic: &str,
    partition: Option<i32>,
    to: Option<u16>,
) -> Result<Vec<Move>, FaultError> {
    let cluster = &brokers.0[0];
    let mut partitions = topics::find(cluster, topic).await?.partitions;
    let last = partitions.len().saturating_sub(1);
    partitions.retain(|it| partition.is_none_or(|wanted| it.partition_index == wanted));
    if partitions.is_empty() {
        return Err(FaultError::Invalid(format!("{topic} has only the partitions 0 to {last}")));
    }

    let moves = partitions.iter().map(|it| plan(topic, it, to)).collect::<Result<Vec<_>, _>>()?;
    let numbers: Vec<i32> = moves.iter().map(|it| it.partition).collect();
    reassignments::start(cluster, &moves).await?;
    elections::elect(cluster, ElectionType::Preferred, Some(topic), &numbers)
        .await?
        .into_result()?;

    brokers
        .until_all_see(|metadata| check_moved(metadata, topic, &moves))
        .await
        .map_err(FaultError::NotNow)?;
    Ok(moves)
}

/// Returns the topic and the partition whose leader is a coordinator.
pub(super) async fn coordinating_partition(
    cluster: &Connection,
    kind: Coordinated,
    id: &str,
) -> Result<(&'static str, i32), FaultError> {
    let topic = match kind {
        Coordinated::Group => GROUP_OFFSETS,
        Coordinated::TransactionalId => TRANSACTION_STATE,
    };

    // The first request creates the topic.
    let request = FindCoordinatorRequest {
        key_type: kind as i8,
        coordinator_keys: vec![id.into()],
        ..Default::default()
    };
    until(async || {
        let found: FindCoordinatorResponse = cluster.send(Target::Any, request.clone()).await?;
        found.coordinators.iter().try_for_each(|it| BrokerError::check(it.error_code, None))?;
        Ok::<_, FaultError>(())
    })
    .await?;

    let partitions = topics::find(cluster, topic).await?.partitions.len().max(1);
    Ok((topic, partition_for(id, partitions as i32)))
}

fn plan(
    topic: &str,
    partition: &MetadataResponsePartition,
    to: Option<u16>,
) -> Result<Move, FaultError> {
    let MetadataResponsePartition { partition_index, leader_id, replica_nodes, isr_nodes, .. } =
        partition;
    let is_fit =
        |id: &i32| isr_nodes.contains(id) && to.map_or(id != leader_id, |to| *id == i32::from(to));

    let Some(place) = replica_nodes.iter().position(is_fit) else {
        let wanted = to.map_or("besides its leader".into(), |to| format!("on broker {to}"));
        return Err(FaultError::NotNow(format!(
            "{topic}-{partition_index} has no in-sync replica {wanted}"
        )));
    };

    let mut replicas = replica_nodes.clone();
    replicas.rotate_left(place);
    Ok(Move {
        topic: topic.into(),
        partition: *partition_index,
        from: replica_nodes.clone(),
        to: replicas,
    })
}

fn check_moved(metadata: &MetadataResponse, topic: &str, moves: &[Move]) -> Result<(), String> {
    let partitions = &topics::topic_of(metadata, topic).map_err(|why| why.to_string())?.partitions;
    let is_done = |it: &Move| {
        partitions
            .iter()
            .any(|now| now.partition_index == it.partition && now.leader_id == it.to[0])
    };

    match moves.iter().find(|it| !is_done(it)) {
        Some(open) => {
            Err(format!("broker {} does not lead {topic}-{}", open.to[0], open.partition))
        }
        None => Ok(()),
    }
}
