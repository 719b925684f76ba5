//! Acknowledges the losses that brokers report, so that health stops naming them.

use quipu_base::health::losses::{ACKNOWLEDGE, Losses};

use crate::cluster_view::ClusterView;
use crate::configs::{self, ConfigChanges, Mode, ResourceKind};
use crate::connection::Connection;
use crate::error::AdminError;

/// The losses that the brokers of a cluster report.
#[derive(Debug, Default)]
pub struct ReportedLosses {
    /// The brokers that report some.
    pub brokers: Vec<(i32, Losses)>,
    /// The brokers that have not told their status, because they are down or the user may not ask.
    pub unseen: Vec<i32>,
}

/// Asks every broker for its losses.
pub async fn find(cluster: &Connection) -> Result<ReportedLosses, AdminError> {
    let view = ClusterView::describe(cluster, &cluster.metadata(Some(&[])).await?).await;
    let mut found = ReportedLosses::default();

    for id in view.brokers.iter().map(|broker| broker.id) {
        match view.reports.get(&id).and_then(|report| report.status.as_ref()) {
            Some(status) => found.brokers.extend(status.losses().map(|it| (id, it.clone()))),
            None => found.unseen.push(id),
        }
    }
    Ok(found)
}

/// Ends a broker's report of these losses. The broker refuses if it has found another one since.
pub async fn acknowledge(
    cluster: &Connection,
    broker: i32,
    losses: &Losses,
) -> Result<(), AdminError> {
    let set = vec![(ACKNOWLEDGE.to_owned(), losses.newest.to_string())];
    let changes = ConfigChanges { set, ..ConfigChanges::default() };

    configs::alter(cluster, ResourceKind::Broker, &broker.to_string(), &changes, Mode::Apply).await
}
