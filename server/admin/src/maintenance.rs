//! Says whether a broker can be stopped without any client noticing.

use quipu_base::balancer::reasons::Exclusion;
use quipu_base::health::voters;
use quipu_client::maintenance::{Hindrance, PlannedStop};

use crate::cluster_view::ClusterView;
use crate::connection::Connection;
use crate::error::AdminError;
use crate::{balancer, health};

/// Returns the first reason why a broker must not be stopped, if there is one.
pub async fn hindrance(cluster: &Connection, broker: i32) -> Result<Option<Hindrance>, AdminError> {
    let status = balancer::status(cluster).await?;
    let maintained =
        status.brokers.iter().filter(|it| it.exclusion == Some(Exclusion::Maintenance));
    let stop = PlannedStop { broker, in_maintenance: maintained.map(|it| it.id.0).collect() };

    let metadata = cluster.metadata(None).await?;
    let configured = health::expectations(cluster, &metadata).await?.min_insync;
    let min_insync = |topic: &str| configured.get(topic).map_or(1, |needed| *needed as usize);
    if let Some(found) = stop.hindrance_in_partitions(&metadata, min_insync) {
        return Ok(Some(found));
    }

    let view = ClusterView::describe(cluster, &metadata).await;
    let quorum = view.quorum.as_ref().map_err(|why| AdminError::QuorumUnknown(why.clone()))?;

    Ok(stop.hindrance_in_quorum(&quorum.state.current_voters, |voter| {
        !view.silent.contains_key(&voter.replica_id) && voters::keeps_up(quorum, voter)
    }))
}
