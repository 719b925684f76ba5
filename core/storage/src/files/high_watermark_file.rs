//! The high watermarks of the logs, written from time to time (Kafka:
//! `replication-offset-checkpoint`). After a restart, a follower still knows which records are
//! committed. The file is never synced, and it is ignored if it is missing or torn.

use std::collections::BTreeMap;

use quipu_protocol::ids::{LogId, Offset};

use crate::disk::{Disk, DiskError, DiskResult};
use crate::files::checksummed_file::{self, Durability};
use crate::files::names;

/// The version of the file's contents.
const VERSION: u32 = 1;

/// Writes the high watermarks. On a full disk the previous ones stay, which are lower.
pub(crate) fn save<D: Disk>(disk: &D, high_watermarks: &[(LogId, Offset)]) -> DiskResult<()> {
    let contents = postcard::to_stdvec(high_watermarks).expect("plain values always encode");
    let kept = checksummed_file::replace(
        disk,
        names::HIGH_WATERMARKS,
        checksummed_file::seal(VERSION, &contents),
        Durability::Unsynced,
    );

    if kept.as_ref().is_err_and(DiskError::is_shortage) { Ok(()) } else { kept }
}

/// Reads the high watermarks.
pub(crate) fn load<D: Disk>(disk: &D) -> DiskResult<BTreeMap<LogId, Offset>> {
    let contents = checksummed_file::read_sealed(disk, names::HIGH_WATERMARKS, VERSION)?;
    let high_watermarks: Option<Vec<(LogId, Offset)>> =
        contents.and_then(|bytes| postcard::from_bytes(&bytes).ok());
    Ok(high_watermarks.unwrap_or_default().into_iter().collect())
}
