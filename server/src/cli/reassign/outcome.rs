//! The result of a reassignment that is no longer in progress. Another user may have cancelled or replaced it.

use std::collections::BTreeSet;
use std::time::Duration;

use quipu_client::{Address, metadata_of};
use quipu_core::wire::Response;
use quipu_core::wire::messages::metadata::MetadataResponse;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::placement::Move;
use crate::cli::cluster_view::{ASKED_AT_ONCE, PATIENCE, ask};
use crate::cli::remote::{Cluster, Failed};
use crate::cli::table::list;

/// The time between two looks at brokers whose metadata lags.
const PAUSE: Duration = Duration::from_millis(50);

/// Checks that the partitions have the requested replicas.
pub(super) async fn check(cluster: &Cluster, moves: &[Move]) -> Result<(), Failed> {
    let limit = cluster.timeout.min(PATIENCE);

    wait_for_brokers(moves, limit, async || metadata_of_all(cluster, limit).await).await
}

/// Waits until every broker shows the new replicas: they learn of them after the controller, and the next command may
/// ask any of them. After `limit`, only the moves that no broker shows have failed.
async fn wait_for_brokers(
    moves: &[Move],
    limit: Duration,
    mut look: impl AsyncFnMut() -> Result<Vec<MetadataResponse>, Failed>,
) -> Result<(), Failed> {
    let deadline = Instant::now() + limit;
    let mut views = look().await?;

    while Instant::now() < deadline && !moves.iter().all(|m| views.iter().all(|view| shows(view, m))) {
        sleep(PAUSE).await;
        views = look().await?;
    }

    let failed = moves.iter().filter(|m| !views.iter().any(|view| shows(view, m)));
    let reasons: Vec<String> = failed.map(reason).collect();

    if reasons.is_empty() { Ok(()) } else { Err(Failed(reasons)) }
}

/// Returns the metadata of each broker that answers within `limit`.
async fn metadata_of_all(cluster: &Cluster, limit: Duration) -> Result<Vec<MetadataResponse>, Failed> {
    let first = cluster.metadata(None).await?;
    let mut views = Vec::new();

    for brokers in first.brokers.chunks(ASKED_AT_ONCE) {
        let mut answers = JoinSet::new();
        for broker in brokers {
            let Ok(port) = u16::try_from(broker.port) else { continue };
            answers.spawn(ask(Address { host: broker.host.clone(), port }, metadata_of(None), limit));
        }

        while let Some(Ok(answer)) = answers.join_next().await {
            if let Ok(Response::Metadata(view)) = answer {
                views.push(view);
            }
        }
    }

    views.push(first);
    Ok(views)
}

/// Returns whether the partition has its new replicas, or was deleted.
fn shows(view: &MetadataResponse, m: &Move) -> bool {
    let topic = view.topics.iter().find(|topic| topic.name.as_ref() == Some(&m.topic));
    let partition =
        topic.and_then(|topic| topic.partitions.iter().find(|p| p.partition_index == m.partition));

    partition.is_none_or(|p| BTreeSet::from_iter(&p.replica_nodes) == BTreeSet::from_iter(&m.to))
}

fn reason(m: &Move) -> String {
    format!(
        "{}-{} does not have the replicas {}: the reassignment was cancelled or replaced",
        m.topic,
        m.partition,
        list(&m.to)
    )
}

#[cfg(test)]
mod tests {
    use quipu_core::wire::messages::metadata::{MetadataResponsePartition, MetadataResponseTopic};

    use super::*;

    fn view(replica: i32) -> MetadataResponse {
        let partition = MetadataResponsePartition { replica_nodes: vec![replica], ..Default::default() };
        let name = Some("orders".to_string());
        let topic = MetadataResponseTopic { name, partitions: vec![partition], ..Default::default() };

        MetadataResponse { topics: vec![topic], ..Default::default() }
    }

    /// Waits for a move from broker 2 to broker 1. Each look shows the replica as two brokers know it, and the last one
    /// repeats. Returns the result and the number of looks.
    async fn wait(looks: &[[i32; 2]], limit: Duration) -> (Result<(), Failed>, usize) {
        let moves = [Move { topic: "orders".into(), partition: 0, from: vec![2], to: vec![1] }];
        let mut count = 0;
        let look = async || {
            count += 1;
            Ok(looks[count.min(looks.len()) - 1].map(view).to_vec())
        };

        (wait_for_brokers(&moves, limit, look).await, count)
    }

    #[tokio::test]
    async fn lagging_brokers_are_awaited() {
        let (result, looks) = wait(&[[2, 2], [1, 2], [1, 1]], Duration::from_secs(600)).await;

        assert!(result.is_ok());
        assert_eq!(looks, 3);
    }

    #[tokio::test]
    async fn move_fails_only_if_no_broker_shows_it() {
        assert!(wait(&[[1, 2]], PAUSE).await.0.is_ok());

        let (result, _) = wait(&[[2, 2]], PAUSE).await;
        assert!(result.is_err_and(|Failed(why)| why[0].contains("cancelled or replaced")));
    }
}
