//! Recovery of all logs of a directory. Many logs are divided into parts that are recovered at the
//! same time, because each takes several reads that wait for the disk.

use quipu_protocol::time::Timestamp;

use crate::disk::Disk;
use crate::error::StorageError;
use crate::ops::RecoveredLog;
use crate::options::StoreOptions;
use crate::recovery::log::recover_log;
use crate::recovery::log_files::FoundLog;
use crate::writer::store::Store;

/// The most parts.
const MAX_PARTS: usize = 8;
/// Fewer logs are not worth a thread.
const LOGS_A_PART: usize = 128;

/// The logs that were recovered.
#[derive(Default)]
pub(crate) struct RecoveredLogs {
    pub(crate) logs: Vec<RecoveredLog>,
    /// The files that can be removed once the new recovery point is written.
    pub(crate) leftovers: Vec<String>,
}

/// Recovers the logs and adds them to the store, whose round has the files that must be synced.
pub(crate) fn recover_logs<D: Disk>(
    store: &mut Store<D>,
    mut found: Vec<FoundLog>,
    now: Timestamp,
) -> Result<RecoveredLogs, StorageError> {
    let count = (found.len() / LOGS_A_PART).clamp(1, MAX_PARTS);
    let max_open_files = store.options.max_open_files.div_ceil(count);
    let options = StoreOptions { max_open_files, ..store.options.clone() };

    let mut parts = Vec::new();
    for left in (1..=count).rev() {
        let logs: Vec<FoundLog> = found.drain(..found.len() / left).collect();
        parts.push((Store::new(store.shared.clone(), options.clone()), logs));
    }

    let results = store.shared.disk.in_parallel(parts, |(mut part, logs)| {
        recover_part(&mut part, logs, now).map(|recovered| (part, recovered))
    });

    let mut all = RecoveredLogs::default();
    for result in results {
        let (mut part, recovered) = result?;

        store.logs.append(&mut part.logs);
        store.round.others.append(&mut part.round.others);
        store.round.dirs.append(&mut part.round.dirs);
        store.last_generation = store.last_generation.max(part.last_generation);

        all.logs.extend(recovered.logs);
        all.leftovers.extend(recovered.leftovers);
    }
    Ok(all)
}

fn recover_part<D: Disk>(
    store: &mut Store<D>,
    found: Vec<FoundLog>,
    now: Timestamp,
) -> Result<RecoveredLogs, StorageError> {
    let mut part = RecoveredLogs::default();

    for log in found {
        part.logs.extend(recover_log(store, log, now, &mut part.leftovers)?);
    }
    Ok(part)
}
