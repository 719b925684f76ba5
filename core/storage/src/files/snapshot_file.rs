//! The snapshots of the state that a log adds up to, such as the metadata image.

use bytes::Bytes;

use crate::disk::{Disk, DiskResult};
use crate::files::checksummed_file::{self, Durability};

/// The version of the frame around snapshots.
const VERSION: u32 = 1;

/// Writes a snapshot and syncs it. The caller syncs the directory.
pub(crate) fn write<D: Disk>(disk: &D, path: &str, snapshot: &[u8]) -> DiskResult<()> {
    checksummed_file::replace(
        disk,
        path,
        checksummed_file::seal(VERSION, snapshot),
        Durability::Synced,
    )
}

/// Reads a snapshot. Returns `None` if it is missing or damaged.
pub(crate) fn read<D: Disk>(disk: &D, path: &str) -> DiskResult<Option<Bytes>> {
    checksummed_file::read_sealed(disk, path, VERSION)
}
