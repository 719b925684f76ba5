//! The result of a reassignment that is no longer in progress. Another user may have cancelled or
//! replaced it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quipu_client::{Address, metadata_of};
use quipu_core::wire::Response;
use quipu_core::wire::messages::metadata::MetadataResponse;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::placement::Move;
use crate::cli::cluster_view::{MAX_CONCURRENT_REQUESTS, PATIENCE, ask};
use crate::cli::remote::{Cluster, Failed};
use crate::cli::table::list;

/// The time between two looks at brokers whose metadata lags.
const PAUSE: Duration = Duration::from_millis(50);

/// The replicas of each partition, as one broker knows them.
type View = BTreeMap<(String, i32), BTreeSet<i32>>;

/// Checks that the partitions have the requested replicas.
pub(super) async fn check(cluster: &Cluster, moves: &[Move]) -> Result<(), Failed> {
    let limit = cluster.timeout.min(PATIENCE);

    wait_for_brokers(moves, limit, async || metadata_of_all(cluster, limit).await).await
}

/// Waits until every broker shows the new replicas: they learn of them after the controller, and
/// the next command may ask any of them. After `limit`, only the moves that no broker shows have
/// failed.
async fn wait_for_brokers(
    moves: &[Move],
    limit: Duration,
    mut look: impl AsyncFnMut() -> Result<Vec<View>, Failed>,
) -> Result<(), Failed> {
    let deadline = Instant::now() + limit;
    let mut views = look().await?;

    while Instant::now() < deadline
        && !moves.iter().all(|m| shown(&views, m).all(|is_shown| is_shown))
    {
        sleep(PAUSE).await;
        views = look().await?;
    }

    let failed = moves.iter().filter(|m| !shown(&views, m).any(|is_shown| is_shown));
    let reasons: Vec<String> = failed.map(reason).collect();

    if reasons.is_empty() { Ok(()) } else { Err(Failed(reasons)) }
}

/// Returns the metadata of each broker that answers within `limit`.
async fn metadata_of_all(cluster: &Cluster, limit: Duration) -> Result<Vec<View>, Failed> {
    let first = cluster.metadata(None).await?;
    let mut views = Vec::new();

    for brokers in first.brokers.chunks(MAX_CONCURRENT_REQUESTS) {
        let mut answers = JoinSet::new();
        for broker in brokers {
            let Ok(port) = u16::try_from(broker.port) else { continue };
            answers.spawn(ask(
                Address { host: broker.host.clone(), port },
                metadata_of(None),
                limit,
            ));
        }

        while let Some(Ok(answer)) = answers.join_next().await {
            if let Ok(Response::Metadata(metadata)) = answer {
                views.push(view_of(&metadata));
            }
        }
    }

    views.push(view_of(&first));
    Ok(views)
}

fn view_of(metadata: &MetadataResponse) -> View {
    let mut view = View::new();

    for topic in &metadata.topics {
        let Some(name) = &topic.name else { continue };
        for partition in &topic.partitions {
            let replicas = partition.replica_nodes.iter().copied().collect();
            view.insert((name.clone(), partition.partition_index), replicas);
        }
    }
    view
}

/// Returns for each broker whether it shows the new replicas. A partition that no broker knows was
/// deleted, and counts as moved.
fn shown<'a>(views: &'a [View], m: &Move) -> impl Iterator<Item = bool> + use<'a> {
    let partition = (m.topic.clone(), m.partition);
    let replicas: BTreeSet<i32> = m.to.iter().copied().collect();
    let is_deleted = !views.iter().any(|view| view.contains_key(&partition));

    views.iter().map(move |view| is_deleted || view.get(&partition) == Some(&replicas))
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

    /// Stands for a broker that does not know the topic.
    const UNKNOWN: i32 = -1;

    fn view(replica: i32) -> View {
        if replica == UNKNOWN {
            return View::new();
        }

        let partition =
            MetadataResponsePartition { replica_nodes: vec![replica], ..Default::default() };
        let name = Some("orders".to_string());
        let topic =
            MetadataResponseTopic { name, partitions: vec![partition], ..Default::default() };

        view_of(&MetadataResponse { topics: vec![topic], ..Default::default() })
    }

    /// Waits for a move from broker 2 to broker 1. Each look shows the replica as two brokers know
    /// it, and the last one repeats. Returns the result and the number of looks.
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
    async fn topic_is_deleted_only_if_no_broker_knows_it() {
        assert!(wait(&[[UNKNOWN, UNKNOWN]], PAUSE).await.0.is_ok());
        assert!(wait(&[[UNKNOWN, 2]], PAUSE).await.0.is_err());
    }

    #[tokio::test]
    async fn move_fails_only_if_no_broker_shows_it() {
        assert!(wait(&[[1, 2]], PAUSE).await.0.is_ok());

        let (result, _) = wait(&[[2, 2]], PAUSE).await;
        assert!(result.is_err_and(|Failed(why)| why[0].contains("cancelled or replaced")));
    }
}
