//! Small files with state of the machine that must outlast a restart. One that is missing or torn is
//! ignored.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::disk::{Disk, DiskError, DiskResult};
use crate::files::checksummed_file;
use crate::files::checksummed_file::Durability;
use crate::ops::StateFile;

/// The version of their contents.
const VERSION: u32 = 1;

fn name(file: StateFile) -> &'static str {
    match file {
        StateFile::ScrubPosition => "scrub-position",
        StateFile::UsedRecoveryFlag => "recover-quorum-used",
        StateFile::UnreviewedLogs => "logs-unreviewed",
        StateFile::ClockStep => "clock-step",
    }
}

/// Replaces a file, or removes it. A full disk keeps the previous one.
pub(crate) fn save<D: Disk>(disk: &D, file: StateFile, contents: Option<&[u8]>) -> DiskResult<()> {
    let Some(contents) = contents else {
        return checksummed_file::remove_if_there(disk, name(file));
    };
    let sealed = checksummed_file::seal(VERSION, contents);

    let saved = match file {
        StateFile::ScrubPosition => {
            checksummed_file::replace(disk, name(file), sealed, Durability::Unsynced)
        }
        StateFile::UsedRecoveryFlag | StateFile::UnreviewedLogs | StateFile::ClockStep => {
            checksummed_file::replace_durably(disk, name(file), sealed)
        }
    };
    if saved.as_ref().is_err_and(DiskError::is_shortage) { Ok(()) } else { saved }
}

/// Reads the files that exist.
pub(crate) fn load<D: Disk>(disk: &D) -> DiskResult<BTreeMap<StateFile, Bytes>> {
    let mut found = BTreeMap::new();

    for file in [
        StateFile::ScrubPosition,
        StateFile::UsedRecoveryFlag,
        StateFile::UnreviewedLogs,
        StateFile::ClockStep,
    ] {
        let contents = checksummed_file::read_sealed(disk, name(file), VERSION)?;
        found.extend(contents.map(|contents| (file, contents)));
    }
    Ok(found)
}
