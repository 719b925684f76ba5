//! The commands for the remote storage of a cluster.

use quipu_base::config::remote::{COMMAND, NOT_TAKEN_OVER, TAKING_OVER};
use quipu_base::health::code::Code;
use quipu_protocol::ids::TopicId;

use crate::cluster_view::ClusterView;
use crate::configs::{self, ConfigChanges, Mode, ResourceKind};
use crate::connection::Connection;
use crate::error::AdminError;
use crate::health::examine;

/// Sends a command. Returns false without sending it if the brokers are not Quipu: they would
/// store it as a config.
pub async fn command(cluster: &Connection, command: &str) -> Result<bool, AdminError> {
    let view = ClusterView::describe(cluster, &cluster.metadata(Some(&[])).await?).await;
    if view.reports.values().all(|report| report.status.is_none()) {
        return Ok(false);
    }

    let set = vec![(COMMAND.to_owned(), command.to_owned())];
    let changes = ConfigChanges { set, ..ConfigChanges::default() };
    configs::alter(cluster, ResourceKind::Broker, "", &changes, Mode::Apply).await?;
    Ok(true)
}

/// A cluster's standing in its store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ownership {
    /// It writes there.
    Owner,
    /// Its take-over waits for the owner's sign of life to become stale.
    Waiting,
    /// Its take-over fails for this reason, and is tried again.
    Hindered(String),
    /// It only reads for this reason, and no take-over is under way.
    Reader(String),
}

/// Returns the cluster's standing in its store.
pub async fn ownership(cluster: &Connection) -> Result<Ownership, AdminError> {
    let health = examine(cluster, &[]).await?;
    let texts =
        |code| health.findings.iter().filter(move |it| it.code == code).map(|it| it.text.clone());

    Ok(match texts(Code::RemoteReadOnly).any(|text| text.contains(TAKING_OVER)) {
        true => texts(Code::RemoteStorage)
            .find(|text| text.contains(NOT_TAKEN_OVER))
            .map_or(Ownership::Waiting, Ownership::Hindered),
        false => texts(Code::RemoteReadOnly).next().map_or(Ownership::Owner, Ownership::Reader),
    })
}

/// Returns the ids of the deleted topics of a name whose ends the store lacks, as far as the brokers tell.
pub async fn unsaved_topics(cluster: &Connection, name: &str) -> Result<Vec<TopicId>, AdminError> {
    let view = ClusterView::describe(cluster, &cluster.metadata(Some(&[])).await?).await;
    let statuses = view.reports.values().filter_map(|report| report.status.as_ref());

    let all = statuses.flat_map(|status| &status.unsaved_topics);
    Ok(all.filter(|(topic, _)| topic == name).map(|(_, id)| *id).collect())
}
