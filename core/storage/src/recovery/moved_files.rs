//! Files that an operator has moved into the log directory since the last run. Unlike a copy, such a
//! file may be the only one with its records.

use crate::disk::Disk;
use crate::files::names;

/// Returns whether a file or a directory was moved after the recovery point was written. A write to
/// it, or a new entry in it, erases that evidence.
pub(crate) fn was_moved<D: Disk>(disk: &D, path: &str) -> bool {
    let point_written = || disk.written_at(names::RECOVERY_POINT).ok();

    disk.moved_at(path).is_some_and(|moved| Some(moved) > point_written())
}
