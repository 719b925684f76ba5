//! The logs that an operator has named with `--salvage`. A start reads them without their recovery
//! point, so that damage truncates them instead of taking them offline.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};

use crate::disk::Disk;
use crate::error::LogDamage;
use crate::error::{Refusal, SalvageRefusal};
use crate::files::names;
use crate::files::recovery_point::{self, RecoveryPoint};
use crate::ops::SyncedEnd;

/// A log to salvage.
#[derive(Clone, Debug)]
pub(crate) struct Salvage {
    /// The partition, as `topic-partition`.
    name: String,
    /// The offset below which the operator gives up all records.
    from: Option<Offset>,
    /// The log start offset in the recovery point.
    start: Offset,
    /// The end of the log in the recovery point.
    pub(crate) end: SyncedEnd,
}

impl Salvage {
    /// Refuses a log that has lost its first segments, unless the operator has given them up: once
    /// this replica leads, the others delete those records too. `expected` and `first` are base
    /// offsets of segments.
    pub(crate) fn check_start(&self, expected: Offset, first: Offset) -> Result<(), Refusal> {
        match self.from {
            Some(from) if from != first => {
                Err(self.refusal(SalvageRefusal::OtherStart { first, named: from }))
            }
            None if first > expected.max(self.start) => Err(self
                .refusal(SalvageRefusal::FirstSegmentsMissing { name: self.name.clone(), first })),
            _ => Ok(()),
        }
    }

    /// Refuses to truncate a log at damage among records that are deleted already.
    pub(crate) fn check_end(&self, end: Offset, damage: &LogDamage) -> Result<(), Refusal> {
        if end >= self.start {
            return Ok(());
        }

        Err(self.refusal(SalvageRefusal::NothingWouldRemain {
            damage: damage.clone(),
            start: self.start,
        }))
    }

    /// Returns the error that ends the start.
    pub(crate) fn refusal(&self, reason: SalvageRefusal) -> Refusal {
        Refusal::Salvage { name: self.name.clone(), reason: Box::new(reason) }
    }
}

/// Returns the logs of these partitions, each given as `topic-partition` or
/// `topic-partition:offset`. `dirs` has the directories that exist, and `removed` the logs that
/// were removed after the recovery point. One that has not been made anew is left out: it may have
/// moved to another disk.
///
/// # Errors
/// A name is not that of a partition with a log here.
pub(crate) fn named_logs(
    partitions: &[String],
    dirs: &BTreeMap<LogId, String>,
    point: &RecoveryPoint,
    removed: &BTreeSet<LogId>,
) -> Result<BTreeMap<LogId, Salvage>, Refusal> {
    let mut logs = BTreeMap::new();

    for argument in partitions {
        let (name, from) = parse(argument);

        let mut known = dirs.iter().chain(point.logs.iter().map(|entry| (&entry.log, &entry.dir)));
        let Some((log, _)) = known.find(|(log, dir)| is_named(name, **log, dir)) else {
            return Err(Refusal::UnknownSalvage { name: name.to_string() });
        };

        let is_removed = removed.contains(log);
        if is_removed && !dirs.contains_key(log) {
            continue;
        }

        let entry = point.logs.iter().find(|entry| entry.log == *log && !is_removed);
        let epoch =
            entry.and_then(|entry| entry.epochs.last()).map_or(LeaderEpoch(0), |last| last.epoch);
        let start = entry.map_or(Offset(0), |entry| entry.start);
        let end = SyncedEnd { epoch, end: entry.map_or(Offset(0), |entry| entry.end) };

        logs.insert(*log, Salvage { name: name.to_string(), from, start, end });
    }

    Ok(logs)
}

/// Returns those of the partitions that have a log in one of several log directories.
pub(crate) fn among<D: Disk>(partitions: &[String], disk: &D) -> Vec<String> {
    if partitions.is_empty() {
        return Vec::new();
    }

    // Opening the directory reports these errors.
    let listed = disk.list("").unwrap_or_default().into_iter().map(|(name, _)| name);
    let point = recovery_point::load(disk).ok().flatten().unwrap_or_default();
    let dirs: Vec<String> = listed.chain(point.logs.into_iter().map(|entry| entry.dir)).collect();

    let is_here = |argument: &&String| {
        let (name, _) = parse(argument);
        dirs.iter().any(|dir| names::parse_log_dir(dir).is_some_and(|log| is_named(name, log, dir)))
    };
    partitions.iter().filter(is_here).cloned().collect()
}

/// Returns the partition and the offset in an argument of `--salvage`.
fn parse(argument: &str) -> (&str, Option<Offset>) {
    let with_offset = argument
        .split_once(':')
        .and_then(|(name, from)| Some((name, Some(Offset(from.parse().ok()?)))));
    with_offset.unwrap_or((argument, None))
}

fn is_named(name: &str, log: LogId, dir: &str) -> bool {
    let topic = name.strip_suffix(&format!("-{}", log.partition));

    log != LogId::METADATA && topic.is_some_and(|topic| names::log_dir(log, topic) == dir)
}
