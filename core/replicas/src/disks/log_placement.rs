//! Placing new logs in one of several directories, and storing the placements (Kafka:
//! `LogManager.nextLogDirs`).

use quipu_base::topic_names;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogDirId, LogId};
use quipu_step::interface::Effect;
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;
use quipu_storage::lanes::METADATA_DIR;
use quipu_storage::ops::StoreOp;

use crate::Replicas;
use crate::cleanup::deletions::Deletion;
use crate::completion::Completion;
use crate::disks::moves;

/// The most replicas whose directory is requested before they exist.
const MAX_PREFERRED: usize = 10_000;

/// Notes the directory for a replica that this broker may get later (Kafka:
/// `LogManager.maybeUpdatePreferredLogDir`).
pub(crate) fn prefer_dir(replicas: &mut Replicas, topic: &str, partition: i32, dir: LogDirId) {
    if replicas.dirs.are_several() && topic_names::refuse(topic).is_none() {
        replicas.dirs.preferred.insert((topic.to_owned(), partition), dir);
    }
    if replicas.dirs.preferred.len() > MAX_PREFERRED {
        replicas.dirs.preferred.pop_first();
    }
}

/// Puts a new log into the directory that was requested for it, or else into the one with the fewest
/// logs. It avoids those that are offline, cordoned or nearly full.
pub(crate) fn place_log(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
) {
    // A log without batches has no files, but keeps its placement across a restart.
    if !replicas.dirs.are_several() || replicas.lanes.placements.get(log).is_some() {
        return;
    }

    let config = metadata.config();
    let topic = metadata.image().topic_by_id(log.topic);
    let preferred =
        topic.and_then(|it| replicas.dirs.preferred.remove(&(it.name.clone(), log.partition)));

    let best = replicas.dirs.online().min_by_key(|(id, dir)| {
        let is_cordoned = config.settings().cordons_dir(&dir.path);
        (
            is_cordoned,
            dir.is_low(config),
            Some(*id) != preferred,
            replicas.lanes.placements.count(*id),
        )
    });

    let dir = best.map_or(METADATA_DIR, |(id, _)| id);
    replicas.lanes.placements.add(log, dir);
    step.emit(Effect::Placed { log, dir: Some(dir) });
}

/// Sends the operation that removes a log or sets it aside, and forgets its placement.
pub(crate) fn take_out(replicas: &mut Replicas, step: &mut StepContext, op: StoreOp) {
    let log = op.log().expect("an operation on one log");
    moves::cancel(replicas, step, log);
    replicas.lanes.store(step, op);

    forget_placement(replicas, step, log);
}

fn forget_placement(replicas: &mut Replicas, step: &mut StepContext, log: LogId) {
    if replicas.lanes.placements.remove(log).is_some() {
        step.emit(Effect::Placed { log, dir: None });
    }
}

/// Sends the changed placements to the disk, unless a write of some is under way.
#[inline]
pub(crate) fn store_placements(replicas: &mut Replicas, step: &mut StepContext) {
    if let Some(changes) = replicas.lanes.placements.begin_write(step.now.mono) {
        replicas.lanes.store_and_wait(step, StoreOp::Place(changes), Completion::Placements);
    }
}

/// Prepares the directories before the partitions are opened: readers learn the placements, and
/// what moves have left behind is removed.
pub(crate) fn open_dirs(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext) {
    if !replicas.dirs.are_several() {
        return;
    }

    replicas.dirs.offline_reports().into_iter().for_each(|report| step.warn(report));
    replicas.dirs.check_at = Some(step.now.mono + metadata.config().disk_timeout);

    for (log, placement) in replicas.lanes.placements.iter() {
        step.emit(Effect::Placed { log, dir: Some(placement.dir) });
    }
    for (log, dir) in std::mem::take(&mut replicas.dirs.duplicates) {
        remove_duplicate(replicas, step, log, dir);
    }
}

/// Removes files of a log that is placed elsewhere. They are kept
/// unless a move has left them, and that log is intact.
fn remove_duplicate(replicas: &mut Replicas, step: &mut StepContext, log: LogId, dir: LogDirId) {
    let placement = replicas.lanes.placements.get(log);
    let is_unrecorded = replicas.dirs.unrecorded.remove(&(log, dir));

    // The copy that a move is writing may be too new for any record of it.
    let is_target = placement.is_some_and(|it| it.target == Some(dir));
    let is_former = placement.is_some_and(|it| it.former == Some(dir));

    if is_target || is_former && !is_unrecorded {
        let is_damaged = replicas.found.logs.get(&log).is_some_and(|it| it.damage.is_some())
            || replicas.found.lost_end(log).is_some();

        if is_damaged || !replicas.dir_of(log).is_online() {
            moves::keep_copy(replicas, step, log, dir);
        } else {
            replicas.lanes.store_copy(step, log, dir, Deletion::InOtherDirectory.of(log));
        }
        return;
    }

    step.warn(Subject::log(log).line(format!(
        "{} has files of the log {log:?}, which is in {}. They are kept in a directory whose name \
         ends with .aside: delete that if you do not need its records",
        replicas.dirs.get(dir).path,
        replicas.dir_of(log).path
    )));
    replicas.lanes.store_copy(step, log, dir, StoreOp::SetAside { log });
}

/// Forgets the placements of logs that were not opened, and begins interrupted moves again.
pub(crate) fn partitions_opened(replicas: &mut Replicas, step: &mut StepContext) {
    for (log, placement) in replicas.lanes.placements.iter().collect::<Vec<_>>() {
        if replicas.deleted.contains_key(&log) {
            continue;
        }

        if !replicas.partitions.contains_key(&log) {
            forget_placement(replicas, step, log);
        } else if placement.target.is_some() {
            replicas.moves.push(log);
        }
    }
}
