//! The state of a log whose restart at another offset is not finished (see `reset_log.rs`).

use std::collections::BTreeSet;

use quipu_protocol::ids::{LeaderEpoch, Offset};

use crate::disk::{Disk, DiskResult};
use crate::files::kept;
use crate::files::names::{self, FileKind, Named};
use crate::ops::EpochStart;

/// The progress of a restart. The log takes no appends until the restart is done.
#[derive(Clone, Debug)]
pub(crate) enum PendingReset {
    /// Every recovery point from now on names no file of the log. The old files may still be there.
    Due(NewStart),
    /// The new segment file is durable and the old files are removed. The recovery point on disk
    /// does not name the new segment yet.
    Made,
}

/// The offset and leader epoch at which a log restarts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NewStart {
    pub(crate) at: Offset,
    /// The leader epoch of the records before the new start, if known.
    pub(crate) epoch: Option<LeaderEpoch>,
}

impl NewStart {
    /// Returns the leader epochs of the new log.
    pub(crate) fn epochs(self) -> Vec<EpochStart> {
        self.epoch.map(|epoch| EpochStart { epoch, start: self.at }).into_iter().collect()
    }
}

/// Removes all files of a log but its snapshots, and creates the file of its first segment. Segments
/// that are not among `old` are set aside. The caller syncs the file and the directory.
pub(crate) fn sweep<D: Disk>(
    disk: &D,
    dir: &str,
    base: Offset,
    old: &BTreeSet<Offset>,
) -> DiskResult<D::File> {
    let mut strays = Vec::new();

    for (name, bytes) in disk.list(dir)?.into_iter().filter(|(_, bytes)| bytes.is_some()) {
        match names::parse(&name) {
            Some(Named::File(base, FileKind::Log)) if bytes > Some(0) && !old.contains(&base) => {
                strays.push(base);
            }
            Some(Named::File(..) | Named::Cleaned(..) | Named::Epochs | Named::Tmp) => {
                disk.remove(&format!("{dir}/{name}"))?;
            }
            _ => {}
        }
    }

    // These come last, because the removals make room for their new names.
    for stray in strays {
        kept::rename_stray(disk, dir, stray)?;
    }
    disk.create(&names::file(dir, base, FileKind::Log))
}
