//! Finishing the replacement of compacted segments after a crash.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::Offset;

use crate::disk::{Disk, DiskResult};
use crate::files::names::{self, FileKind};
use crate::files::recovery_point::LogPoint;

/// The files of a log that a start has found, as far as compaction has to do with them.
pub(crate) struct SegmentFiles<'a> {
    /// The segments with their lengths.
    pub(crate) segments: &'a mut BTreeMap<Offset, u64>,
    /// The compacted segments that are not in their places, with their numbers and lengths.
    pub(crate) cleaned: &'a BTreeMap<(Offset, u64), u64>,
}

/// Puts the compacted segments that the recovery point names in their places, and adds the files
/// that they have replaced to `leftovers`. If the recovery point does not name a compacted segment,
/// the old ones count, and it is left over.
pub(crate) fn finish_compaction<D: Disk>(
    disk: &D,
    dir: &str,
    point: Option<&LogPoint>,
    files: SegmentFiles<'_>,
    leftovers: &mut Vec<String>,
) -> DiskResult<()> {
    let is_moving = point.is_some_and(|point| !point.compaction.moving.is_empty());
    if is_moving {
        // The recovery point may have its name only in memory. If a power loss brought back the one
        // before it, the old segments would have to be there.
        disk.sync(&[], &[""])?;
    }

    for ((base, n), bytes) in files.cleaned {
        let path = names::cleaned(dir, *base, *n);
        if point.is_some_and(|point| point.compaction.moving.get(base) == Some(n)) {
            disk.rename(&path, &names::file(dir, *base, FileKind::Log))?;
            files.segments.insert(*base, *bytes);
        } else {
            leftovers.push(path);
        }
    }

    if is_moving {
        // The next recovery point relies on the new names, also on those that an earlier run gave
        // without a sync.
        disk.sync(&[], &[dir])?;
    }

    let Some(point) = point else { return Ok(()) };
    let named: BTreeSet<Offset> = point.segments.iter().map(|segment| segment.span.base).collect();
    let active = named.last().copied().unwrap_or_default();
    files.segments.retain(|base, _| {
        let stays = *base >= active || named.contains(base);
        if !stays {
            leftovers.push(names::file(dir, *base, FileKind::Log));
        }
        stays
    });

    Ok(())
}
