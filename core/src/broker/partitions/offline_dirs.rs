//! A log directory that fails or hangs while the broker runs. Unless it has the metadata, only its
//! own logs go offline (Kafka: `ReplicaManager.handleLogDirFailure`).
//!
//! They stay placed there, and are not copied to another directory, until a start is told that the
//! disk was replaced: it may come back with the only copy of some records.

use std::fmt::Display;
use std::time::Duration;

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::lane::Completion;
use crate::broker::partitions::log_dirs::LogDir;
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::{disk_errors, disk_timing, moves};
use crate::broker::parts::Parts;
use crate::broker::read_completions;
use crate::broker::step_context::StepContext;
use crate::health::problem::{NamedPartition, Problem};
use crate::ids::{LogDirId, LogId};
use crate::storage::error::ReadError;
use crate::storage::lanes::METADATA_DIR;
use crate::storage::ops::{LogFailure, StoreOp};
use crate::storage::placement::LogDirState;
use crate::time::Instant;

/// The most partitions that a report names.
const NAMED_PARTITIONS: usize = 10;

/// Handles the failure of a directory. Returns what has waited for its lanes in vain.
pub(crate) fn dir_failed(
    parts: &mut Parts,
    step: &mut StepContext,
    dir: LogDirId,
    cause: &dyn Display,
) -> Vec<Completion> {
    if dir == METADATA_DIR {
        disk_errors::disk_died(parts, step, cause);
        return Vec::new();
    }

    let began = busy_since(parts, dir);
    let Parts { metadata, logs, loads, replication, .. } = parts;
    if !logs.dirs.get(dir).is_online() {
        return Vec::new();
    }

    logs.dirs.get_mut(dir).state = LogDirState::Offline(cause.to_string());
    logs.dirs.get(dir).offline_report().into_iter().for_each(|report| step.warn(report));
    logs.lanes.placements.dir_failed(dir);
    let waiting = logs.lanes.take_offline(dir);

    let reads = loads.of_logs(|log| logs.lanes.placements.dir_of(log) == dir);
    moves::dir_failed(logs, step, dir);

    let message = logs.dirs.get(dir).outage().unwrap_or_default();
    let placed = logs.lanes.placements.iter().filter(|(_, placement)| placement.dir == dir);
    let placed: Vec<LogId> = placed.map(|(log, _)| log).collect();
    if let Some(began) = began {
        disk_timing::disk_responded(metadata, logs, loads, replication, step, began);
    }

    for log in placed {
        parts.logs.compactions.forget(log);
        disk_errors::stop_serving(
            parts,
            step,
            &LogFailure { log, full: false, message: message.clone() },
        );
    }
    for (load, _) in reads {
        read_completions::loaded(parts, step, load, Err(ReadError::Gone(message.clone())));
    }
    waiting
}

/// Returns a problem for each offline directory, with the partitions in it that this broker still leads.
/// The metadata of other brokers does not show that they are unavailable.
pub(crate) fn problems(metadata: &Metadata, logs: &Logs) -> Vec<Problem> {
    let is_led = |log: LogId| {
        metadata.image().partition(log).is_some_and(|state| state.leader == Some(metadata.me()))
    };

    let report = |(id, dir): (LogDirId, &LogDir)| {
        let report = dir.offline_report()?;
        let led = logs.lanes.placements.iter().filter(|(log, at)| at.dir == id && is_led(*log));
        let name = |(log, _): (LogId, _)| {
            Some((logs.partitions.get(&log)?.topic.to_string(), log.partition))
        };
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
    logs.dirs.iter().filter_map(report).collect()
}

/// Returns since when a directory owes the result of a write or of a read.
fn busy_since(parts: &Parts, dir: LogDirId) -> Option<Instant> {
    let lanes = &parts.logs.lanes;
    let reads = parts.loads.of_logs(|log| lanes.placements.dir_of(log) == dir);

    reads.into_iter().map(|(_, began)| began).chain(lanes.dir_busy_since(dir)).min()
}

/// Checks the further directories, if that is due. Returns those that have hung for
/// `log.dir.failure.timeout.ms`. Idle ones get an empty round, which fails if their disk is gone.
///
/// The time is counted in checks, and only while the first directory responds. So neither a pause
/// of the process nor a hang of all disks takes a directory offline.
pub(crate) fn find_hung_dirs(parts: &mut Parts, step: &mut StepContext) -> Vec<LogDirId> {
    let now = step.now.mono;
    if parts.logs.dirs.check_at.take_if(|at| *at <= now).is_none() || !parts.logs.is_ready() {
        return Vec::new();
    }

    let period = parts.metadata.config().disk_timeout;
    let is_overdue = |since: Option<Instant>| since.is_some_and(|since| now.since(since) >= period);
    let is_first_overdue = is_overdue(busy_since(parts, METADATA_DIR));
    parts.logs.dirs.check_at = Some(now + period);

    let mut hung = Vec::new();
    for id in parts.logs.dirs.online().map(|(id, _)| id).collect::<Vec<_>>() {
        let since = busy_since(parts, id);
        if since.is_none() {
            let lane = parts.logs.lanes.layout.first_of(id);
            parts.logs.lanes.store_in(step, lane, StoreOp::Tidy { logs: Vec::new() });
        }

        let dir = parts.logs.dirs.get_mut(id);
        dir.hung_for = match since.filter(|_| is_overdue(since) && !is_first_overdue) {
            Some(since) => now.since(since).min(dir.hung_for + period),
            None => Duration::ZERO,
        };

        if dir.hung_for > period && dir.hung_for >= parts.metadata.config().disks.failure_timeout {
            hung.push(id);
        }
    }
    hung
}
