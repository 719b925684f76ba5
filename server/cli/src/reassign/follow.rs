//! Waits for reassignments, and shows their progress.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use quipu_admin::connection::Connection;
use quipu_admin::reassignments::outcome::check_outcome;
use quipu_admin::reassignments::placement::Move;
use quipu_admin::reassignments::progress::{Partition, measure};
use quipu_admin::reassignments::{self, PartitionFilter};

use super::progress;
use crate::error::CommandError;

/// The time between two checks whether the reassignment is complete.
const PAUSE: Duration = Duration::from_millis(500);
/// The time between two progress messages.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// Waits until these moves have ended. Fails unless their partitions then have the new replicas.
pub(crate) async fn complete(cluster: &Connection, moves: &[Move]) -> Result<(), CommandError> {
    follow(cluster, &moves.iter().map(|m| (m.topic.clone(), m.partition)).collect()).await?;
    Ok(check_outcome(cluster, moves).await?)
}

/// Waits until none of these partitions is being reassigned, and shows the progress on standard
/// error.
pub(super) async fn follow(
    cluster: &Connection,
    ours: &BTreeSet<Partition>,
) -> Result<(), CommandError> {
    let mut last = String::new();
    let mut moved = Instant::now();
    let mut reported_at = None::<Instant>;

    loop {
        let mut ongoing = reassignments::list(cluster, &PartitionFilter::default()).await?;
        ongoing.retain(|of, _| ours.contains(of));
        if ongoing.is_empty() {
            eprintln!("all replicas are in place");
            return Ok(());
        }

        measure(cluster, &cluster.metadata(None).await?, &mut ongoing).await;
        let state = format!("{ongoing:?}");
        let summary = progress::summary(&ongoing);

        if state != last {
            (last, moved) = (state, Instant::now());
        }

        if moved.elapsed() > cluster.timeout {
            return Err(CommandError::ReassignmentStalled {
                summary,
                seconds: cluster.timeout.as_secs_f64(),
            });
        }

        if reported_at.is_none_or(|at| at.elapsed() > REPORT_INTERVAL) {
            eprintln!("{summary}");
            reported_at = Some(Instant::now());
        }
        tokio::time::sleep(PAUSE).await;
    }
}
