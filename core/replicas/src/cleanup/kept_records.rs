//! The records that are set aside on this broker, for health and metrics.

use quipu_metadata::cluster::image::MetadataImage;
use quipu_protocol::ids::{LogDirId, LogId};
use quipu_protocol::time::Instant;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::{KeptRecords, StoreOp};

use crate::Replicas;
use crate::periodic_tasks::PeriodicTask;

/// How often the broker looks whether an operator has removed some, in milliseconds.
pub(crate) const CHECK_MS: i64 = 3_000;
/// The most paths of one kind that are named.
const SHOWN: usize = 20;

/// Takes a directory's list of what it has set aside.
pub(crate) fn kept_listed(
    replicas: &mut Replicas,
    now: Instant,
    dir: LogDirId,
    kept: &[KeptRecords],
) {
    replicas.set_aside.insert(dir, kept.to_vec());
    watch_kept(replicas, now);
}

/// Schedules the next look, if anything is set aside.
pub(crate) fn watch_kept(replicas: &mut Replicas, now: Instant) {
    replicas.tasks.timers.retain(|(_, task)| *task != PeriodicTask::KeptRecords);
    if replicas.set_aside.values().any(|kept| !kept.is_empty()) {
        replicas.tasks.again(now.after_ms(CHECK_MS), PeriodicTask::KeptRecords);
    }
}

/// Asks the directories for their lists.
pub(crate) fn list_kept(replicas: &mut Replicas, step: &mut StepContext) {
    for (dir, _) in replicas.set_aside.iter().filter(|(_, kept)| !kept.is_empty()) {
        if replicas.dirs.get(*dir).is_online() && !replicas.stall.is_stalled() {
            replicas.lanes.store_in(step, replicas.lanes.layout.first_of(*dir), StoreOp::ListKept);
        }
    }
}

impl Replicas {
    /// Returns the size of all that is set aside.
    pub fn kept_bytes(&self) -> u64 {
        self.set_aside.values().flatten().map(|kept| kept.bytes).sum()
    }
}

/// Returns the paths of the logs that were set aside because nothing proves that the cluster
/// has their records.
pub(crate) fn unclaimed_logs(replicas: &Replicas, image: &MetadataImage) -> Vec<String> {
    kept_paths(replicas, |kept| is_unclaimed(replicas, image, kept))
}

/// Returns the paths of all other records that are set aside. Ordinary crashes leave some.
pub(crate) fn other_kept(replicas: &Replicas, image: &MetadataImage) -> Vec<String> {
    kept_paths(replicas, |kept| !is_unclaimed(replicas, image, kept))
}

fn is_unclaimed(replicas: &Replicas, image: &MetadataImage, kept: &KeptRecords) -> bool {
    let is_replicated = |log: LogId| {
        if log == LogId::METADATA {
            return image.voters().len() > 1;
        }

        replicas.partitions.contains_key(&log)
            && image.partition(log).is_some_and(|state| state.replicas.len() > 1)
    };
    let is_claimed = |log: LogId| is_replicated(log) || image.safeguards().is_deleted(log.topic);

    kept.is_whole_log && !kept.log.is_some_and(is_claimed)
}

fn kept_paths(replicas: &Replicas, is_wanted: impl Fn(&KeptRecords) -> bool) -> Vec<String> {
    let all = replicas.set_aside.iter().flat_map(|(dir, all)| all.iter().map(|kept| (*dir, kept)));
    let wanted = all.filter(|(_, kept)| is_wanted(kept)).take(SHOWN);

    wanted.map(|(dir, kept)| format!("{}/{}", replicas.dirs.get(dir).path, kept.path)).collect()
}
