//! Describes and unregisters single brokers.

use quipu_client::{Target, TopicPartition};
use quipu_protocol::wire::messages::api_versions::ApiVersionsResponse;
use quipu_protocol::wire::messages::metadata::MetadataResponse;
use quipu_protocol::wire::messages::unregister_broker::{
    UnregisterBrokerRequest, UnregisterBrokerResponse,
};

use crate::connection::Connection;
use crate::error::{AdminError, BrokerError};
use crate::probe::versions_request;

/// What is left of a broker that was unregistered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unregistered {
    /// The number of partitions that still have a replica assigned to it.
    pub replicas_left: usize,
    /// A remark of the controller.
    pub note: Option<String>,
}

/// Removes the registration of a broker that is gone for good.
pub async fn unregister(cluster: &Connection, broker: i32) -> Result<Unregistered, AdminError> {
    // Quipu refuses this itself. Kafka would leave the partition without a leader.
    if let Some(partition) = led_alone_by(&cluster.metadata(None).await?, broker) {
        return Err(AdminError::OnlyHolder { broker, partition });
    }

    let note = remove_registration(cluster, broker).await?;
    let replicas_left = replicas_at(&cluster.metadata(None).await?, broker);
    Ok(Unregistered { replicas_left, note })
}

/// Unregisters a broker that is known to have no replicas. Returns a remark of the controller.
pub async fn remove_registration(
    cluster: &Connection,
    broker: i32,
) -> Result<Option<String>, AdminError> {
    let response: UnregisterBrokerResponse =
        cluster.send(Target::Any, UnregisterBrokerRequest { broker_id: broker }).await?;
    let note = response.error_message.filter(|note| !note.is_empty());
    BrokerError::check(response.error_code, note.as_deref())
        .map_err(|cause| AdminError::AtBroker { broker, cause: Box::new(cause.into()) })?;

    Ok(note)
}

/// Returns the requests and versions that a broker supports. `software` is the name of the caller.
pub async fn api_versions(
    cluster: &Connection,
    target: Target,
    software: &str,
) -> Result<ApiVersionsResponse, AdminError> {
    cluster.send(target, versions_request(software)).await
}

/// Returns a partition that a broker leads as its only in-sync replica.
fn led_alone_by(metadata: &MetadataResponse, broker: i32) -> Option<TopicPartition> {
    metadata.topics.iter().find_map(|topic| {
        let mut partitions = topic.partitions.iter();
        let found = partitions.find(|it| it.leader_id == broker && it.isr_nodes == [broker])?;

        Some(TopicPartition::new(topic.name.as_deref()?, found.partition_index))
    })
}

fn replicas_at(metadata: &MetadataResponse, broker: i32) -> usize {
    let partitions = metadata.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.filter(|partition| partition.replica_nodes.contains(&broker)).count()
}
