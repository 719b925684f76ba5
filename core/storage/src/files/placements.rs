//! The file `log-dirs`, beside the metadata of a broker with several log directories: these
//! directories, and the directory of each log.
//!
//! Without it, a disk that is not mounted would look like one without logs. It also decides which
//! copy of a log counts while the log moves, since no rename is atomic across disks.

use std::collections::BTreeMap;

use quipu_protocol::ids::{LogDirId, LogId};
use serde::{Deserialize, Serialize};

use crate::disk::{Disk, DiskResult};
use crate::files::checksummed_file::{self, Durability};
use crate::files::names;
use crate::placement::{Placement, PlacementChanges};

/// The version of the file.
const VERSION: u32 = 1;

/// The contents of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PlacementFile {
    /// The directories after the first one, in the order of their ids.
    pub(crate) dirs: Vec<KnownDir>,
    pub(crate) logs: BTreeMap<LogId, Placement>,
}

/// A further directory of the broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KnownDir {
    pub(crate) id: [u8; 16],
    /// The path at which it was last found.
    pub(crate) path: String,
    /// Whether an operator has declared that it is gone for good.
    pub(crate) is_replaced: bool,
    /// Whether the metadata's recovery point has advanced without this directory's.
    pub(crate) is_behind: bool,
}

impl PlacementFile {
    /// Reads the file. Returns `None` if it is missing or damaged.
    pub(crate) fn load<D: Disk>(disk: &D) -> DiskResult<Option<PlacementFile>> {
        let contents = checksummed_file::read_sealed(disk, names::PLACEMENTS, VERSION)?;
        let file = contents.and_then(|bytes| postcard::from_bytes::<PlacementFile>(&bytes).ok());

        Ok(file.filter(|file| file.logs.values().all(|at| at.dir.0 as usize <= file.dirs.len())))
    }

    /// Writes the file, durably. Returns false if the disk is full; the previous one then stays.
    pub(crate) fn save<D: Disk>(&self, disk: &D) -> DiskResult<bool> {
        let contents = postcard::to_stdvec(self).expect("plain values always encode");
        let sealed = checksummed_file::seal(VERSION, &contents);

        match checksummed_file::replace(disk, names::PLACEMENTS, sealed, Durability::Synced) {
            Ok(()) => disk.sync(&[], &[""]).map(|()| true),
            Err(error) if error.is_shortage() => Ok(false),
            Err(error) => Err(error),
        }
    }

    pub(crate) fn apply(&mut self, changes: PlacementChanges) {
        for (log, placement) in changes.logs {
            match placement {
                Some(placement) => self.logs.insert(log, placement),
                None => self.logs.remove(&log),
            };
        }

        for LogDirId(dir) in changes.failed {
            self.dirs[dir as usize - 1].is_behind = true;
        }
    }
}

#[test]
fn version_1_has_these_bytes() {
    let log = LogId { topic: quipu_protocol::ids::TopicId([7; 16]), partition: 3 };
    let dir = KnownDir { id: [9; 16], path: "/b".into(), is_replaced: false, is_behind: true };
    let moving = Placement { target: Some(LogDirId(1)), ..Placement::at(LogDirId(0)) };
    let file = PlacementFile { dirs: vec![dir], logs: [(log, moving)].into() };

    let expected = [&[1][..], &[9; 16], b"\x02/b\0\x01", &[1], &[7; 16], &[6, 0, 1, 1, 0]].concat();
    assert_eq!(postcard::to_stdvec(&file).unwrap(), expected);
}
