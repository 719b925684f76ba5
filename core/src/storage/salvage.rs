//! The logs that an operator has named with `--salvage`. A start reads them without their recovery point, so that damage
//! truncates them instead of taking them offline.

use std::collections::BTreeMap;

use super::error::StorageError;
use super::names;
use super::ops::SyncedEnd;
use super::recovery_point::RecoveryPoint;
use crate::ids::{LeaderEpoch, LogId, Offset};

/// Returns the logs of these partitions, each with the end that the recovery point has for it. `dirs` has the
/// directories that exist.
///
/// # Errors
/// A name is not that of a partition with a log here.
pub(crate) fn named_logs(
    partitions: &[String],
    dirs: &BTreeMap<LogId, String>,
    point: &RecoveryPoint,
) -> Result<BTreeMap<LogId, SyncedEnd>, StorageError> {
    let mut logs = BTreeMap::new();

    for name in partitions {
        let mut known = dirs.iter().chain(point.logs.iter().map(|entry| (&entry.log, &entry.dir)));
        let Some((log, _)) = known.find(|(log, dir)| is_named(name, **log, dir)) else {
            return Err(StorageError::Refused(format!(
                "--salvage {name:?}: no partition of a topic has a log of that name here. Write TOPIC-PARTITION, as in \
                 orders-0. No log was changed"
            )));
        };

        let entry = point.logs.iter().find(|entry| entry.log == *log);
        let epoch = entry.and_then(|entry| entry.epochs.last()).map_or(LeaderEpoch(0), |last| last.epoch);
        logs.insert(*log, SyncedEnd { epoch, end: entry.map_or(Offset(0), |entry| entry.end) });
    }
    Ok(logs)
}

fn is_named(name: &str, log: LogId, dir: &str) -> bool {
    let topic = name.strip_suffix(&format!("-{}", log.partition));

    log != LogId::METADATA && topic.is_some_and(|topic| names::log_dir(log, topic) == dir)
}
