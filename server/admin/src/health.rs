//! Asks a cluster for all that its health depends on. [`quipu_base::health`] judges it.

mod after_recovery;
pub mod losses;

use std::time::Duration;

use quipu_base::health::finding::{self, AddedReplicas, Expectations, MIN_INSYNC};
use quipu_base::health::verdict::Health;
use quipu_client::Address;
use quipu_protocol::wire::Response;
use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse, DescribeConfigsResult,
};
use quipu_protocol::wire::messages::metadata::MetadataResponse;
use quipu_protocol::wire::resource_type::TOPIC;

use super::cluster_view::ClusterView;
use crate::cluster_view::why_no_quorum;
use crate::connection::Connection;
use crate::direct::{PATIENCE, call_any};
use crate::error::AdminError;
use crate::pace::{Pace, TOPICS_AT_ONCE};
use crate::reassignments::progress::list_all;

/// How long to wait before a broker that is cut off is asked again. It then closes the connection,
/// and another broker answers.
const CUT_OFF_PAUSE: Duration = Duration::from_millis(2_100);
/// How often that is tried.
const CUT_OFF_TRIES: usize = 3;
/// The name in an ACL for all topics. No topic can have it.
const ANY_TOPIC: &str = "*";

/// Requests `min.insync.replicas` of each topic.
pub(crate) async fn expectations(
    cluster: &Connection,
    metadata: &MetadataResponse,
) -> Result<Expectations, AdminError> {
    let mut expected = Expectations::default();

    for topic in of_all_topics(cluster, metadata, &[MIN_INSYNC]).await? {
        if topic.error_code.is_denial() {
            expected.denied_topics.push(topic.resource_name);
            continue;
        }

        let value =
            topic.configs.iter().find(|c| c.name == MIN_INSYNC).and_then(|c| c.value.clone());
        expected
            .min_insync
            .extend(value.and_then(|v| v.parse().ok()).map(|n: i32| (topic.resource_name, n)));
    }

    Ok(expected)
}

/// Requests some configs of each topic.
pub(crate) async fn of_all_topics(
    cluster: &Connection,
    metadata: &MetadataResponse,
    configs: &[&str],
) -> Result<Vec<DescribeConfigsResult>, AdminError> {
    let names: Vec<&String> = metadata.topics.iter().filter_map(|t| t.name.as_ref()).collect();
    let resource = |name: &&String| DescribeConfigsResource {
        resource_type: TOPIC,
        resource_name: name.to_string(),
        configuration_keys: Some(configs.iter().map(|name| name.to_string()).collect()),
    };

    let mut all = Vec::new();
    let mut pace = Pace::default();
    for some in names.chunks(TOPICS_AT_ONCE) {
        pace.next_request().await;
        let resources = some.iter().map(resource).collect();
        let request = DescribeConfigsRequest { resources, ..Default::default() };
        let response = call_any(cluster, metadata, request).await?;
        let api = response.key();
        let described: DescribeConfigsResponse =
            response.try_into().map_err(|_| AdminError::UnexpectedResponse { api })?;

        all.extend(described.results);
    }

    Ok(all)
}

/// Requests the replicas that reassignments are adding, if any replica is out of sync. If the
/// controller does not say, they count as missing.
async fn added_replicas(cluster: &Connection, metadata: &MetadataResponse) -> AddedReplicas {
    if finding::partitions(metadata).all(|(_, p)| p.isr_nodes.len() >= p.replica_nodes.len()) {
        return AddedReplicas::new();
    }

    let hurried = cluster.with_timeout(cluster.timeout.min(PATIENCE));
    let ongoing = list_all(&hurried).await.unwrap_or_default();
    ongoing.into_iter().map(|(partition, state)| (partition, state.adding)).collect()
}

/// Returns whether ACLs may hide topics from the user. Brokers leave them out without an error, so
/// this asks for a name that only an ACL for all topics covers.
async fn may_miss_topics(cluster: &Connection, metadata: &MetadataResponse) -> bool {
    let request = quipu_client::metadata_of(Some(&[ANY_TOPIC.to_owned()]));

    match call_any(cluster, metadata, request).await {
        Ok(Response::Metadata(it)) => it.topics.iter().any(|topic| topic.error_code.is_denial()),
        // No broker answers, which health reports.
        _ => false,
    }
}

/// Examines a cluster. If no broker sends metadata, the `bootstrap` brokers may still say why.
pub async fn examine(cluster: &Connection, bootstrap: &[Address]) -> Result<Health, AdminError> {
    let mut metadata = match cluster.metadata(None).await {
        Ok(metadata) => metadata,
        Err(error) => {
            let why = why_no_quorum(cluster, bootstrap).await.ok_or(error)?;
            return Ok(Health::without_quorum(why));
        }
    };

    let mut view = ClusterView::describe(cluster, &metadata).await;
    for _ in 0..CUT_OFF_TRIES {
        if !view.is_from_cut_off_broker() {
            break;
        }

        tokio::time::sleep(CUT_OFF_PAUSE).await;
        metadata = cluster.metadata(None).await.unwrap_or(metadata);
        view = ClusterView::describe(cluster, &metadata).await;
    }
    of_view(cluster, &view, &metadata).await
}

/// Examines a cluster whose state was already requested.
pub async fn of_view(
    cluster: &Connection,
    view: &ClusterView,
    metadata: &MetadataResponse,
) -> Result<Health, AdminError> {
    let observations = view.observations();
    let mut expected = expectations(cluster, metadata).await?;

    if observations.hidden_topics().is_none() {
        expected.may_miss_topics = may_miss_topics(cluster, metadata).await;
    }
    if view.quorum.is_ok() {
        expected.adding = added_replicas(cluster, metadata).await;
        expected.mismatches = after_recovery::mismatches(cluster, view, metadata).await;
    }

    Ok(Health::of(&observations, metadata, &expected))
}

#[cfg(test)]
mod status_tests;
#[cfg(test)]
mod tests;
