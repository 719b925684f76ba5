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
    let mut watch = Watch::start();

    loop {
        let mut ongoing = reassignments::list(cluster, &PartitionFilter::default()).await?;
        ongoing.retain(|of, _| ours.contains(of));
        if ongoing.is_empty() {
            eprintln!("all replicas are in place");
            return Ok(());
        }

        measure(cluster, &cluster.metadata(None).await?, &mut ongoing).await;
        watch.pause(cluster, format!("{ongoing:?}"), progress::summary(&ongoing)).await?;
    }
}

/// Reports the progress of a wait, and ends one without any.
pub(super) struct Watch {
    last: String,
    moved: Instant,
    reported_at: Option<Instant>,
}

impl Watch {
    pub(super) fn start() -> Watch {
        Watch { last: String::new(), moved: Instant::now(), reported_at: None }
    }

    /// Sleeps until the next check. Fails if `state` has been the same for the whole timeout.
    pub(super) async fn pause(
        &mut self,
        cluster: &Connection,
        state: String,
        summary: String,
    ) -> Result<(), CommandError> {
        if state != self.last {
            self.last = state;
            self.moved = Instant::now();
        }
        if self.moved.elapsed() > cluster.timeout {
            let seconds = cluster.timeout.as_secs_f64();
            return Err(CommandError::ReassignmentStalled { summary, seconds });
        }

        if self.reported_at.is_none_or(|at| at.elapsed() > REPORT_INTERVAL) {
            eprintln!("{summary}");
            self.reported_at = Some(Instant::now());
        }
        tokio::time::sleep(PAUSE).await;
        Ok(())
    }
}
