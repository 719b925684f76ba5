//! The commands for the remote storage of a cluster.

use quipu_base::config::remote::COMMAND;
use quipu_base::health::code::Code;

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

/// Returns why the cluster does not write to its store yet, or `None` once it does.
pub async fn hindrance(cluster: &Connection) -> Result<Option<String>, AdminError> {
    let health = examine(cluster, &[]).await?;
    let text_of =
        |code| health.findings.iter().find(|it| it.code == code).map(|it| it.text.clone());

    Ok(text_of(Code::RemoteReadOnly).map(|state| text_of(Code::RemoteStorage).unwrap_or(state)))
}
