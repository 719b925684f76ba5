//! The records that are set aside on this broker, for health and metrics.

use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::task_schedule::PeriodicTask;
use crate::broker::step_context::StepContext;
use crate::cluster::image::MetadataImage;
use crate::ids::{LogDirId, LogId};
use crate::storage::ops::{KeptRecords, StoreOp};
use crate::time::Instant;

/// How often the broker looks whether an operator has removed some, in milliseconds.
pub(crate) const CHECK_MS: i64 = 3_000;
/// The most paths of one kind that are named.
const SHOWN: usize = 20;

/// Takes a directory's list of what it has set aside.
pub(crate) fn kept_listed(logs: &mut Logs, now: Instant, dir: LogDirId, kept: &[KeptRecords]) {
    logs.set_aside.insert(dir, kept.to_vec());
    watch_kept(logs, now);
}

/// Schedules the next look, if anything is set aside.
pub(crate) fn watch_kept(logs: &mut Logs, now: Instant) {
    logs.tasks.timers.retain(|(_, task)| *task != PeriodicTask::KeptRecords);
    if logs.set_aside.values().any(|kept| !kept.is_empty()) {
        logs.tasks.again(now.after_ms(CHECK_MS), PeriodicTask::KeptRecords);
    }
}

/// Asks the directories for their lists.
pub(crate) fn list_kept(logs: &mut Logs, step: &mut StepContext) {
    for (dir, _) in logs.set_aside.iter().filter(|(_, kept)| !kept.is_empty()) {
        if logs.dirs.get(*dir).is_online() && !logs.stall.is_stalled() {
            logs.lanes.store_in(step, logs.lanes.layout.first_of(*dir), StoreOp::ListKept);
        }
    }
}

/// Returns the size of all that is set aside.
pub(crate) fn kept_bytes(logs: &Logs) -> u64 {
    logs.set_aside.values().flatten().map(|kept| kept.bytes).sum()
}

/// Returns the paths of the logs that were set aside because nothing proves that the cluster
/// has their records.
pub(crate) fn unclaimed_logs(logs: &Logs, image: &MetadataImage) -> Vec<String> {
    kept_paths(logs, |kept| is_unclaimed(logs, image, kept))
}

/// Returns the paths of all other records that are set aside. Ordinary crashes leave some.
pub(crate) fn other_kept(logs: &Logs, image: &MetadataImage) -> Vec<String> {
    kept_paths(logs, |kept| !is_unclaimed(logs, image, kept))
}

fn is_unclaimed(logs: &Logs, image: &MetadataImage, kept: &KeptRecords) -> bool {
    let is_replicated = |log: LogId| {
        logs.partitions.contains_key(&log)
            && image.partition(log).is_some_and(|state| state.replicas.len() > 1)
    };
    let is_claimed = |log: LogId| is_replicated(log) || image.safeguards().is_deleted(log.topic);

    kept.is_whole_log && !kept.log.is_some_and(is_claimed)
}

fn kept_paths(logs: &Logs, is_wanted: impl Fn(&KeptRecords) -> bool) -> Vec<String> {
    let all = logs.set_aside.iter().flat_map(|(dir, all)| all.iter().map(|kept| (*dir, kept)));
    let wanted = all.filter(|(_, kept)| is_wanted(kept)).take(SHOWN);

    wanted.map(|(dir, kept)| format!("{}/{}", logs.dirs.get(dir).path, kept.path)).collect()
}
