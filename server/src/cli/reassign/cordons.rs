//! Finds the brokers that take no new replicas, because all of their log directories are cordoned
//! (KIP-1066).

use quipu_client::Address;
use quipu_core::wire::Response;
use quipu_core::wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use quipu_core::wire::messages::metadata::MetadataResponse;
use tokio::task::JoinSet;

use crate::cli::cluster_view::{MAX_CONCURRENT_REQUESTS, PATIENCE, ask};
use crate::cli::remote::Cluster;

/// Returns the cordoned ones of these brokers. One that does not answer counts as not cordoned: the
/// controller still refuses new replicas there if it is.
pub(super) async fn cordoned(
    cluster: &Cluster,
    metadata: &MetadataResponse,
    ids: &[i32],
) -> Vec<i32> {
    let limit = cluster.timeout.min(PATIENCE);
    let brokers: Vec<_> =
        metadata.brokers.iter().filter(|broker| ids.contains(&broker.node_id)).collect();

    let mut found = Vec::new();
    for some in brokers.chunks(MAX_CONCURRENT_REQUESTS) {
        let mut answers = JoinSet::new();
        for broker in some {
            let Ok(port) = u16::try_from(broker.port) else { continue };
            let address = Address { host: broker.host.clone(), port };
            let id = broker.node_id;
            let request = DescribeLogDirsRequest { topics: Some(Vec::new()) };
            answers.spawn(async move { (id, ask(address, request.into(), limit).await) });
        }

        while let Some(Ok((id, answer))) = answers.join_next().await {
            let Ok(Response::DescribeLogDirs(described)) = answer else { continue };
            if !described.results.is_empty() && described.results.iter().all(|dir| dir.is_cordoned)
            {
                found.push(id);
            }
        }
    }
    found.sort_unstable();
    found
}
