//! The file `origin`, by which a directory notices that it was copied or restored.
//!
//! The file contains its own identity in the file system, so a copy contains that of another file.
//! It stays so until the copy has been compared with the other replicas. An original makes the file
//! anew at each start, which also reveals a backup that was copied over its files.

use crate::disk::{Disk, DiskResult};
use crate::files::{checksummed_file, names};

/// The version of the file's contents.
const VERSION: u32 = 1;

/// Returns whether a directory is a copy that has not been compared yet. One without the file, or on
/// a file system without identities, counts as an original.
pub fn is_copy<D: Disk>(disk: &D) -> DiskResult<bool> {
    let Some(stored) = checksummed_file::read_sealed(disk, names::ORIGIN, VERSION)? else {
        return Ok(false);
    };
    let is_declared = stored.is_empty();

    Ok(is_declared
        || disk.file_identity(names::ORIGIN).is_some_and(|own| own.to_be_bytes() != *stored))
}

/// Marks a directory as a copy, durably: a snapshot of a volume keeps the identities of its files.
pub(crate) fn declare_copy<D: Disk>(disk: &D) -> DiskResult<()> {
    checksummed_file::replace_durably(disk, names::ORIGIN, checksummed_file::seal(VERSION, &[]))
}

/// Marks a directory as an original. The next sync of the directory makes that durable.
pub(crate) fn declare_original<D: Disk>(disk: &D) -> DiskResult<()> {
    if disk.file_identity(names::IDENTITY).is_none() {
        return checksummed_file::remove_if_there(disk, names::ORIGIN);
    }

    match write_identity(disk) {
        Err(error) if !error.is_shortage() => Err(error),
        Err(_) if is_copy(disk) != Ok(false) => {
            checksummed_file::remove_if_there(disk, names::ORIGIN)
        }
        _ => Ok(()),
    }
}

fn write_identity<D: Disk>(disk: &D) -> DiskResult<()> {
    let temporary = [names::ORIGIN, names::TMP].concat();
    let file = disk.create(&temporary)?;
    let identity = disk.file_identity(&temporary).unwrap_or_default();

    disk.write_at(&file, 0, &[checksummed_file::seal(VERSION, &identity.to_be_bytes())])?;
    disk.sync(&[file], &[])?;
    disk.rename(&temporary, names::ORIGIN)
}
