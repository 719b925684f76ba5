//! The result of a reassignment that is no longer in progress. Another user may have cancelled or
//! replaced it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quipu_base::health::finding::partitions;
use quipu_client::metadata_of;
use quipu_protocol::wire::Response;
use quipu_protocol::wire::messages::metadata::MetadataResponse;
use tokio::time::{Instant, sleep};

use super::placement::Move;
use crate::connection::Connection;
use crate::direct::{Call, PATIENCE, call_each};
use crate::error::AdminError;

/// The time between two looks at brokers whose metadata lags.
const PAUSE: Duration = Duration::from_millis(50);

/// The replicas of each partition, as one broker knows them.
type View = BTreeMap<(String, i32), BTreeSet<i32>>;

/// Checks that the partitions have the requested replicas.
pub async fn check_outcome(cluster: &Connection, moves: &[Move]) -> Result<(), AdminError> {
    let limit = cluster.timeout.min(PATIENCE);

    wait_for_brokers(moves, limit, async || metadata_of_all(cluster).await).await
}

/// Waits until every broker shows the new replicas: they learn of them after the controller, and
/// the next command may ask any of them. After `limit`, only the moves that no broker shows have
/// failed.
async fn wait_for_brokers(
    moves: &[Move],
    limit: Duration,
    mut look: impl AsyncFnMut() -> Result<Vec<View>, AdminError>,
) -> Result<(), AdminError> {
    let deadline = Instant::now() + limit;
    let mut views = look().await?;

    while Instant::now() < deadline
        && !moves.iter().all(|m| shown(&views, m).all(|is_shown| is_shown))
    {
        sleep(PAUSE).await;
        views = look().await?;
    }

    let failed = moves.iter().filter(|m| !shown(&views, m).any(|is_shown| is_shown));
    let reasons: Vec<AdminError> = failed.map(reason).collect();

    AdminError::check_all(reasons)
}

/// Returns the metadata of each broker that answers in time.
async fn metadata_of_all(cluster: &Connection) -> Result<Vec<View>, AdminError> {
    let first = cluster.metadata(None).await?;
    let calls: Vec<Call> =
        first.brokers.iter().map(|broker| Call::new(broker, metadata_of(None))).collect();

    let mut views = vec![view_of(&first)];
    for answer in call_each(cluster, calls).await.into_values() {
        if let Ok(Response::Metadata(metadata)) = answer {
            views.push(view_of(&metadata));
        }
    }
    Ok(views)
}

fn view_of(metadata: &MetadataResponse) -> View {
    let mut view = View::new();

    for (topic, partition) in partitions(metadata) {
        let replicas = partition.replica_nodes.iter().copied().collect();
        view.insert((topic.to_owned(), partition.partition_index), replicas);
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

fn reason(m: &Move) -> AdminError {
    AdminError::ReassignmentReplaced {
        topic: m.topic.to_string(),
        partition: m.partition,
        replicas: m.to.to_vec(),
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::wire::messages::metadata::{
        MetadataResponsePartition, MetadataResponseTopic,
    };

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
    async fn wait(looks: &[[i32; 2]], limit: Duration) -> (Result<(), AdminError>, usize) {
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
        assert!(result.is_err_and(|error| error.to_string().contains("cancelled or replaced")));
    }
}
