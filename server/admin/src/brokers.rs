//! Describes and unregisters single brokers.

use quipu_client::Target;
use quipu_core::wire::messages::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use quipu_core::wire::messages::metadata::MetadataResponse;
use quipu_core::wire::messages::unregister_broker::{
    UnregisterBrokerRequest, UnregisterBrokerResponse,
};

use crate::connection::Connection;
use crate::error::{AdminError, BrokerError};

/// A broker, as the cluster reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerView {
    /// Its `node.id`.
    pub id: i32,
    /// The advertised host.
    pub host: String,
    /// The advertised port.
    pub port: i32,
    /// Its `broker.rack`.
    pub rack: Option<String>,
    /// Whether the broker is registered but fenced.
    pub fenced: bool,
}

impl BrokerView {
    /// Returns the address that clients connect to.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }
}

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
    let response: UnregisterBrokerResponse =
        cluster.send(Target::Any, UnregisterBrokerRequest { broker_id: broker }).await?;
    let note = response.error_message.filter(|note| !note.is_empty());
    BrokerError::check(response.error_code, note.as_deref())
        .map_err(|cause| AdminError::AtBroker { broker, cause: Box::new(cause.into()) })?;

    let replicas_left = replicas_at(&cluster.metadata(None).await?, broker);
    Ok(Unregistered { replicas_left, note })
}

/// Returns the requests and versions that a broker supports. `software` is the name of the caller.
pub async fn api_versions(
    cluster: &Connection,
    target: Target,
    software: &str,
) -> Result<ApiVersionsResponse, AdminError> {
    let request = ApiVersionsRequest {
        client_software_name: software.into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
        ..Default::default()
    };
    cluster.send(target, request).await
}

fn replicas_at(metadata: &MetadataResponse, broker: i32) -> usize {
    let partitions = metadata.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.filter(|partition| partition.replica_nodes.contains(&broker)).count()
}
