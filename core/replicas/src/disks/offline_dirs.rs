//! A log directory that fails or hangs while the broker runs. Unless it has the metadata, only its
//! own logs go offline (Kafka: `ReplicaManager.handleLogDirFailure`).
//!
//! They stay placed there, and are not copied to another directory, until a start is told that the
//! disk was replaced: it may come back with the only copy of some records.

use std::fmt::Display;
use std::time::Duration;

use quipu_base::health::problem::{NamedPartition, Problem};
use quipu_lanes::lane::Waiter;
use quipu_lanes::log_dirs::LogDir;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogDirId, LogId};
use quipu_protocol::time::Instant;
use quipu_step::step_context::StepContext;
use quipu_storage::error::ReadError;
use quipu_storage::lanes::METADATA_DIR;
use quipu_storage::placement::LogDirState;

use crate::Replicas;
use crate::completion::Completion;
use crate::disks::{disk_errors, disk_timing, moves};
use crate::events::MetadataEvent;

/// The most partitions that a report names.
const NAMED_PARTITIONS: usize = 10;

/// Handles the failure of a directory. Returns what has waited for its lanes in vain.
pub(crate) fn dir_failed(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    dir: LogDirId,
    cause: &dyn Display,
) -> Vec<Waiter<Completion>> {
    if dir == METADATA_DIR {
        replicas.emit(MetadataEvent::DiskFailed(cause.to_string()));
        return Vec::new();
    }

    let began = busy_since(replicas, dir);
    if !replicas.dirs.get(dir).is_online() {
        return Vec::new();
    }

    replicas.dirs.get_mut(dir).state = LogDirState::Offline(cause.to_string());
    replicas.dirs.get(dir).offline_report().into_iter().for_each(|report| step.warn(report));
    replicas.lanes.placements.dir_failed(dir);
    let waiting = replicas.lanes.take_offline(dir);

    let reads = replicas.loads.of_logs(|log| replicas.lanes.placements.dir_of(log) == dir);
    moves::dir_failed(replicas, step, dir);

    let message = replicas.dirs.get(dir).outage().unwrap_or_default();
    let placed = replicas.lanes.placements.iter().filter(|(_, placement)| placement.dir == dir);
    let placed: Vec<LogId> = placed.map(|(log, _)| log).collect();
    if let Some(began) = began {
        disk_timing::disk_responded(metadata, replicas, step, began);
    }

    for log in placed {
        replicas.forget_compaction(log);
        disk_errors::stop_serving(metadata, replicas, step, log, &message);
    }
    for (load, _) in reads {
        replicas.loaded(metadata, step, load, Err(ReadError::Gone(message.clone())));
    }
    waiting
}

/// Returns a problem for each offline directory, with the partitions in it that this broker still leads.
/// The metadata of other brokers does not show that they are unavailable.
pub(crate) fn problems(metadata: &Metadata, replicas: &Replicas) -> Vec<Problem> {
    let report = |(id, dir): (LogDirId, &LogDir)| {
        let report = dir.offline_report()?;
        let placed = replicas.lanes.placements.iter().filter(|(_, at)| at.dir == id);
        let led = placed.map(|(log, _)| log).filter(|log| metadata.is_leader_of(*log));
        let name = |log| Some((replicas.get(log)?.topic.clone(), log.partition));
        let led: Vec<NamedPartition> = led.filter_map(name).collect();
        let shown =
            led.iter().take(NAMED_PARTITIONS).map(|(topic, index)| format!("{topic}-{index}"));
        let named = shown.collect::<Vec<_>>().join(", ");

        let report = match led.len() {
            0 => report,
            count => format!(
                "partitions cannot be read or written, {count} in all: {named}. Their only \
                 in-sync replica is here, and {report}"
            ),
        };
        Some(Problem::LogDirOffline { report, led })
    };
    replicas.dirs.iter().filter_map(report).collect()
}

/// Returns since when a directory owes the result of a write or of a read.
fn busy_since(replicas: &Replicas, dir: LogDirId) -> Option<Instant> {
    let lanes = &replicas.lanes;
    let reads = replicas.loads.of_logs(|log| lanes.placements.dir_of(log) == dir);

    reads.into_iter().map(|(_, began)| began).chain(lanes.dir_busy_since(dir)).min()
}

/// Checks the further directories, if that is due. Returns those that have hung for
/// `log.dir.failure.timeout.ms`. Idle ones get an empty round, which fails if their disk is gone.
///
/// The time is counted in checks, and only while the first directory responds. So neither a pause
/// of the process nor a hang of all disks takes a directory offline.
pub(crate) fn find_hung_dirs(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
) -> Vec<LogDirId> {
    let now = step.now.mono;
    if replicas.dirs.check_at.take_if(|at| *at <= now).is_none() || !metadata.is_ready() {
        return Vec::new();
    }

    let period = metadata.config().disk_timeout;
    let is_overdue = |since: Option<Instant>| since.is_some_and(|since| now.since(since) >= period);
    let is_first_overdue = is_overdue(busy_since(replicas, METADATA_DIR));
    replicas.dirs.check_at = Some(now + period);

    let mut hung = Vec::new();
    for id in replicas.dirs.online().map(|(id, _)| id).collect::<Vec<_>>() {
        let since = busy_since(replicas, id);
        if since.is_none() {
            replicas.lanes.probe(step, id);
        }

        let dir = replicas.dirs.get_mut(id);
        dir.hung_for = match since.filter(|_| is_overdue(since) && !is_first_overdue) {
            Some(since) => now.since(since).min(dir.hung_for + period),
            None => Duration::ZERO,
        };

        if dir.hung_for > period && dir.hung_for >= metadata.config().disks.failure_timeout {
            hung.push(id);
        }
    }
    hung
}
