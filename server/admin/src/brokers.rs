//! Describes and unregisters single brokers.

use quipu_base::health::finding::partitions;
use quipu_client::{Target, TopicPartition, versions_request};
use quipu_protocol::wire::messages::api_versions::ApiVersionsResponse;
use quipu_protocol::wire::messages::metadata::MetadataResponse;
use quipu_protocol::wire::messages::unregister_broker::{
    UnregisterBrokerRequest, UnregisterBrokerResponse,
};

use crate::connection::Connection;
use crate::error::{AdminError, BrokerError};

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

    let response: UnregisterBrokerResponse =
        cluster.send(Target::Any, UnregisterBrokerRequest { broker_id: broker }).await?;
    let note = response.error_message.filter(|note| !note.is_empty());
    BrokerError::check(response.error_code, note.as_deref())
        .map_err(|cause| AdminError::AtBroker { broker, cause: Box::new(cause.into()) })?;

    let replicas_left = replicas_on(&cluster.metadata(None).await?, &[broker]);
    Ok(Unregistered { replicas_left, note })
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
    let (topic, found) =
        partitions(metadata).find(|(_, it)| it.leader_id == broker && it.isr_nodes == [broker])?;
    Some(TopicPartition::new(topic, found.partition_index))
}

/// Returns the number of replicas that are assigned to these brokers.
pub(crate) fn replicas_on(metadata: &MetadataResponse, brokers: &[i32]) -> usize {
    let replicas = partitions(metadata).flat_map(|(_, it)| &it.replica_nodes);
    replicas.filter(|id| brokers.contains(id)).count()
}
