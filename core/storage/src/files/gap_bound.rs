//! The gap bound of a compacted log: the highest base offset of a batch that was appended after a
//! gap. No checksum covers a base offset, so recovery could not tell a raised one from a gap
//! without it.
//!
//! The bound is the name of an empty file, `<offset>.gaps.tmp`. Despite its suffix, the file is not
//! temporary.

use quipu_protocol::ids::Offset;

use crate::disk::{Disk, DiskError, DiskErrorKind, DiskResult};
use crate::files::names;

/// Stores a bound in place of the `old` one. The caller syncs the directory.
pub(crate) fn save<D: Disk>(
    disk: &D,
    dir: &str,
    old: Option<Offset>,
    new: Offset,
) -> DiskResult<()> {
    let path = names::gap_bound(dir, new);
    let renamed = old.map(|old| disk.rename(&names::gap_bound(dir, old), &path));

    match renamed {
        // Someone may have taken the old file for a temporary one, and removed it.
        None | Some(Err(DiskError { kind: DiskErrorKind::NotFound, .. })) => {
            disk.create(&path).map(drop)
        }
        Some(renamed) => renamed,
    }
}
