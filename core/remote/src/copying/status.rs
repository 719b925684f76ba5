//! The remote storage in the status of a broker.

use quipu_base::config::remote::{TAKING_OVER, late_after_ms};
use quipu_base::health::problem::Problem;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::remote::store_state::{Cause, ReadOnly};
use quipu_protocol::ids::TopicId;
use quipu_protocol::time::Now;
use quipu_replicas::Replicas;

use crate::{Remote, RemoteCounts};

/// Returns the age of the restore point in milliseconds, if the cluster makes copies and has one.
pub fn restore_point_age_ms(metadata: &Metadata, now: Now) -> Option<i64> {
    metadata.config().remote.upload_interval_ms?;
    let point = metadata.image().remote().store.restore_point().filter(|point| point.0 > 0)?;

    Some(now.wall.0.saturating_sub(point.0).max(0))
}

/// The copies of a broker that has just started get the time to catch up.
fn lateness(metadata: &Metadata, remote: &Remote, now: Now) -> Option<Problem> {
    let interval_ms = metadata.config().remote.upload_interval_ms?;
    let late_ms = late_after_ms(interval_ms);
    let age_ms = restore_point_age_ms(metadata, now);

    let is_late = age_ms.is_none_or(|ms| ms > late_ms) && now.mono > remote.began.after_ms(late_ms);
    is_late.then_some(Problem::RestorePointOld { age_ms, interval_ms })
}

fn describe(read_only: ReadOnly) -> String {
    let cause = match (read_only.take_over, read_only.cause) {
        (Some(request), _) if request.is_ordered => return TAKING_OVER.into(),
        (_, Cause::TakingOver) => "has recovered its quorum, or has found another owner running",
        (_, Cause::Copy) => "runs on copies of its data directories",
        (_, Cause::Behind) => "is older than the newest manifest in its remote storage",
    };

    format!(
        "this cluster {cause}, so it only reads the store, and new records stay on the disks. If no \
         other cluster uses the store, run `quipu bucket take-over`"
    )
}

impl Remote {
    /// Returns what this broker has done in the remote storage since it started.
    pub fn counts(&self) -> RemoteCounts {
        self.counts
    }

    /// Returns what keeps the remote storage from working.
    pub fn problem_reports(&self) -> Vec<String> {
        self.problems.all()
    }

    /// Returns the deleted topics that this broker has led, and whose ends the bucket lacks.
    pub fn unsaved_topics(&self, replicas: &Replicas, now: Now) -> Vec<(String, TopicId)> {
        self.deleted.unsaved_topics(replicas, now.mono)
    }

    /// Returns the problems and notes.
    pub fn health_problems(&self, metadata: &Metadata, now: Now) -> Vec<Problem> {
        if !self.is_in_use() {
            return Vec::new();
        }

        let read_only = metadata.image().remote().store.read_only;
        let read_only =
            read_only.filter(|_| metadata.config().remote.cluster_has_store).map(describe);
        let left_out = self.problems.left_out.clone();
        let all = self.problems.all().into_iter().map(|report| Problem::RemoteStorage { report });

        all.chain(read_only.map(|report| Problem::RemoteReadOnly { report }))
            .chain(lateness(metadata, self, now))
            .chain(left_out.map(|report| Problem::RemoteLeftOut { report }))
            .chain(self.deleted.reports(now.mono).map(|report| Problem::UndoIncomplete { report }))
            .collect()
    }
}
