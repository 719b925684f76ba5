//! Small files with state of the machine that must outlast a restart. One that is missing or torn is
//! ignored, except for the losses.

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
        StateFile::ClockStep => "clock-step",
        StateFile::Losses => "losses",
    }
}

/// The writer of the files.
#[derive(Default)]
pub(crate) struct StateFiles {
    /// The newest losses, while the disk has no room for them.
    unsaved_losses: Option<Bytes>,
}

impl StateFiles {
    /// Replaces a file, or removes it. A full disk keeps the previous one.
    pub(crate) fn save<D: Disk>(
        &mut self,
        disk: &D,
        file: StateFile,
        contents: Option<Bytes>,
    ) -> DiskResult<()> {
        let Some(contents) = contents else {
            return checksummed_file::remove_if_there(disk, name(file));
        };
        let sealed = checksummed_file::seal(VERSION, &contents);

        let saved = match file {
            StateFile::ScrubPosition => {
                checksummed_file::replace(disk, name(file), sealed, Durability::Unsynced)
            }
            StateFile::UsedRecoveryFlag | StateFile::ClockStep | StateFile::Losses => {
                checksummed_file::replace_durably(disk, name(file), sealed)
            }
        };

        let lacks_room = saved.as_ref().is_err_and(DiskError::is_shortage);
        if file == StateFile::Losses {
            self.unsaved_losses = lacks_room.then_some(contents);
        }
        if lacks_room { Ok(()) } else { saved }
    }

    /// Tries again to store the losses that have found no room.
    pub(crate) fn save_unsaved<D: Disk>(&mut self, disk: &D) -> DiskResult<()> {
        match self.unsaved_losses.take() {
            None => Ok(()),
            unsaved => self.save(disk, StateFile::Losses, unsaved),
        }
    }
}

/// Reads the files that exist.
pub(crate) fn load<D: Disk>(disk: &D) -> DiskResult<BTreeMap<StateFile, Bytes>> {
    let mut found = BTreeMap::new();

    for file in [StateFile::ScrubPosition, StateFile::UsedRecoveryFlag, StateFile::ClockStep] {
        let contents = checksummed_file::read_sealed(disk, name(file), VERSION)?;
        found.extend(contents.map(|contents| (file, contents)));
    }

    if let Some(sealed) = checksummed_file::read_whole(disk, name(StateFile::Losses))? {
        let contents = checksummed_file::unseal(VERSION, &sealed).unwrap_or_default();
        found.insert(StateFile::Losses, contents);
    }
    Ok(found)
}
