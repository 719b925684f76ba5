//! The volumes of a machine with several log directories. They share its power and its faults, and
//! one of them may have trouble of its own.
//!
//! A broker gets a handle of each volume. The claims look at the whole machine as at one directory:
//! the files of the first volume, and each log as the volume has it on which it is placed.

use std::borrow::Cow;

use quipu_protocol::ids::LogId;
use quipu_storage::disk::{DiskErrorKind, DiskResult};

use super::SimDisk;
use super::files::DirNode;
use super::state::{Trouble, error, root_of};

impl SimDisk {
    /// Returns a handle of one volume. The first has the number 0.
    pub fn volume(&self, volume: u32) -> SimDisk {
        self.lock().dirs.entry(root_of(volume)).or_default();

        SimDisk { volume: Some(volume), ..self.clone() }
    }

    /// Returns the number of volumes that have been used.
    pub fn volumes(&self) -> u32 {
        let world = self.lock();
        (0..).take_while(|volume| world.dirs.contains_key(&root_of(*volume))).count() as u32
    }

    /// Gives a volume trouble, or ends it. One volume has trouble at a time.
    pub fn set_trouble(&self, trouble: Option<(u32, Trouble)>) {
        let mut world = self.lock();
        world.trouble = trouble;
        world.shortages += u64::from(trouble.is_some());
    }

    /// Returns the volume that has trouble.
    pub fn troubled_volume(&self) -> Option<u32> {
        self.lock().trouble.map(|(volume, _)| volume)
    }

    /// Empties a volume, while no process runs.
    pub fn wipe_volume(&self, volume: u32) {
        self.lock().dirs.insert(root_of(volume), DirNode::default());
    }

    /// Shows a log as this volume has it.
    pub fn place(&self, log: LogId, volume: u32) {
        self.lock().homes.insert(format!("-{}-{}", log.partition, log.topic), volume);
    }

    /// Returns whether a path of [`SimDisk::all_files`] is in a log that is placed on another volume.
    pub(crate) fn is_elsewhere(&self, path: &str) -> bool {
        let mut names = path.split('/');
        let (Some(volume), Some(dir)) = (names.next(), names.next()) else { return false };
        let world = self.lock();

        world
            .homes
            .iter()
            .any(|(ending, home)| dir.ends_with(ending) && volume != format!("@{home}"))
    }

    /// Shows all logs as the first volume has them.
    pub fn place_all_first(&self) {
        self.lock().homes.clear();
    }

    /// Returns the path that leads to the volume of this handle.
    pub(super) fn on_volume<'p>(&self, path: &'p str) -> Cow<'p, str> {
        self.volume.map_or(path.into(), |volume| format!("@{volume}/{path}").into())
    }

    pub(super) fn has_trouble(&self, kind: Trouble) -> bool {
        self.volume.is_some_and(|volume| self.lock().trouble == Some((volume, kind)))
    }

    /// Fails if the volume of this handle has failed.
    pub(super) fn check_volume(&self) -> DiskResult<()> {
        match self.has_trouble(Trouble::Failed) {
            true => Err(error(DiskErrorKind::Io, "the volume has failed")),
            false => Ok(()),
        }
    }
}
