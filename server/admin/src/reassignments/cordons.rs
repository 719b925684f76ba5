//! Finds the brokers that take no new replicas, because all of their log directories are cordoned
//! (KIP-1066).

use quipu_protocol::wire::Response;
use quipu_protocol::wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use quipu_protocol::wire::messages::metadata::MetadataResponse;

use crate::connection::Connection;
use crate::direct::{Call, call_each};

/// Returns the cordoned ones of these brokers. One that does not answer counts as not cordoned: the
/// controller still refuses new replicas there if it is.
pub(super) async fn cordoned(
    cluster: &Connection,
    metadata: &MetadataResponse,
    ids: &[i32],
) -> Vec<i32> {
    let brokers = metadata.brokers.iter().filter(|broker| ids.contains(&broker.node_id));
    let request = DescribeLogDirsRequest { topics: Some(Vec::new()) };
    let calls: Vec<Call> = brokers.map(|broker| Call::new(broker, request.clone())).collect();

    let mut found = Vec::new();
    for (id, answer) in call_each(cluster, calls).await {
        let Ok(Response::DescribeLogDirs(described)) = answer else { continue };
        if !described.results.is_empty() && described.results.iter().all(|dir| dir.is_cordoned) {
            found.push(id);
        }
    }

    found
}
