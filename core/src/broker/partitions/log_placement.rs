//! Placing new logs in one of several directories, and storing the placements (Kafka:
//! `LogManager.nextLogDirs`).

use std::collections::BTreeMap;

use crate::broker::interface::Effect;
use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::deletions::Deletion;
use crate::broker::partitions::lane::Completion;
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::moves;
use crate::broker::step_context::StepContext;
use crate::cluster::topic_names;
use crate::ids::{LogDirId, LogId};
use crate::storage::lanes::METADATA_DIR;
use crate::storage::ops::{RecoveredLog, StoreOp};

/// The most replicas whose directory is requested before they exist.
const MAX_PREFERRED: usize = 10_000;

/// Notes the directory for a replica that this broker may get later (Kafka:
/// `LogManager.maybeUpdatePreferredLogDir`).
pub(crate) fn prefer_dir(logs: &mut Logs, topic: &str, partition: i32, dir: LogDirId) {
    if logs.dirs.are_several() && topic_names::refuse(topic).is_none() {
        logs.dirs.preferred.insert((topic.to_owned(), partition), dir);
    }
    if logs.dirs.preferred.len() > MAX_PREFERRED {
        logs.dirs.preferred.pop_first();
    }
}

/// Puts a new log into the directory that was requested for it, or else into the one with the fewest
/// logs. It avoids those that are offline, cordoned or nearly full.
pub(crate) fn place_log(metadata: &Metadata, logs: &mut Logs, step: &mut StepContext, log: LogId) {
    // A log without batches has no files, but keeps its placement across a restart.
    if !logs.dirs.are_several() || logs.lanes.placements.get(log).is_some() {
        return;
    }

    let config = metadata.config();
    let topic = metadata.image().topic_by_id(log.topic);
    let preferred =
        topic.and_then(|it| logs.dirs.preferred.remove(&(it.name.clone(), log.partition)));

    let best = logs.dirs.online().min_by_key(|(id, dir)| {
        let is_cordoned = config.settings().cordons_dir(&dir.path);
        (is_cordoned, dir.is_low(config), Some(*id) != preferred, logs.lanes.placements.count(*id))
    });

    let dir = best.map_or(METADATA_DIR, |(id, _)| id);
    logs.lanes.placements.add(log, dir);
    step.emit(Effect::Placed { log, dir: Some(dir) });
}

/// Sends the operation that removes a log or sets it aside, and forgets its placement.
pub(crate) fn take_out(logs: &mut Logs, step: &mut StepContext, op: StoreOp) {
    let log = op.log().expect("an operation on one log");
    moves::cancel(logs, step, log);
    logs.lanes.store(step, op);

    forget_placement(logs, step, log);
}

fn forget_placement(logs: &mut Logs, step: &mut StepContext, log: LogId) {
    if logs.lanes.placements.remove(log).is_some() {
        step.emit(Effect::Placed { log, dir: None });
    }
}

/// Sends the changed placements to the disk, unless a write of some is under way.
#[inline]
pub(crate) fn store_placements(logs: &mut Logs, step: &mut StepContext) {
    if let Some(changes) = logs.lanes.placements.begin_write(step.now.mono) {
        logs.lanes.store_and_wait(step, StoreOp::Place(changes), Completion::Placements);
    }
}

/// Prepares the directories before the partitions are opened: readers learn the placements, and
/// what moves have left behind is removed. `found` has the logs that the start has recovered.
pub(crate) fn open_dirs(
    metadata: &Metadata,
    logs: &mut Logs,
    step: &mut StepContext,
    found: &BTreeMap<LogId, RecoveredLog>,
) {
    if !logs.dirs.are_several() {
        return;
    }

    logs.dirs.offline_reports().into_iter().for_each(|report| step.warn(report));
    logs.dirs.check_at = Some(step.now.mono + metadata.config().disk_timeout);

    for (log, placement) in logs.lanes.placements.iter() {
        step.emit(Effect::Placed { log, dir: Some(placement.dir) });
    }
    for (log, dir) in std::mem::take(&mut logs.dirs.duplicates) {
        remove_duplicate(logs, step, log, dir, found.get(&log));
    }
}

/// Removes files of a log that is placed elsewhere, where the start has `found` it. They are kept
/// unless a move has left them, and that log is intact.
fn remove_duplicate(
    logs: &mut Logs,
    step: &mut StepContext,
    log: LogId,
    dir: LogDirId,
    found: Option<&RecoveredLog>,
) {
    let placement = logs.lanes.placements.get(log);

    if placement.is_some_and(|placed| [placed.target, placed.former].contains(&Some(dir))) {
        let is_damaged =
            found.is_some_and(|it| it.damage.is_some()) || logs.truncations.lost_end(log).is_some();

        if is_damaged || !logs.dir_of(log).is_online() {
            moves::keep_copy(logs, step, log, dir);
        } else {
            logs.lanes.store_copy(step, log, dir, Deletion::InOtherDirectory.of(log));
        }
        return;
    }

    step.warn(Subject::log(log).line(format!(
        "{} has files of the log {log:?}, which is in {}. They are kept in a directory whose name \
         ends with .aside: delete that if you do not need its records",
        logs.dirs.get(dir).path,
        logs.dir_of(log).path
    )));
    logs.lanes.store_copy(step, log, dir, StoreOp::SetAside { log });
}

/// Forgets the placements of logs that were not opened, and begins interrupted moves again.
pub(crate) fn partitions_opened(logs: &mut Logs, step: &mut StepContext) {
    for (log, placement) in logs.lanes.placements.iter().collect::<Vec<_>>() {
        if !logs.partitions.contains_key(&log) {
            forget_placement(logs, step, log);
        } else if placement.target.is_some() {
            logs.moves.push(log);
        }
    }
}
