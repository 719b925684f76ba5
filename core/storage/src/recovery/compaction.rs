//! Finishing the replacement of compacted segments after a crash.

use std::collections::BTreeSet;

use quipu_protocol::ids::Offset;

use crate::disk::{Disk, DiskResult};
use crate::files::moved::was_moved;
use crate::files::names::{self, FileKind};
use crate::files::recovery_point::LogPoint;
use crate::recovery::log_files::LogFiles;

/// Puts the compacted segments that the recovery point names in their places, and adds the files
/// that they have replaced to `leftovers`. If the recovery point does not name a compacted segment,
/// the old ones count, and it is left over. Other segments that it does not name are strays.
pub(crate) fn finish_compaction<D: Disk>(
    disk: &D,
    dir: &str,
    point: Option<&LogPoint>,
    files: &mut LogFiles,
    leftovers: &mut Vec<String>,
) -> DiskResult<()> {
    let is_moving = point.is_some_and(|point| !point.compaction.moving.is_empty());
    if is_moving {
        // The recovery point may have its name only in memory. If a power loss brought back the one
        // before it, the old segments would have to be there.
        disk.sync(&[], &[""])?;
    }

    for ((base, n), bytes) in &files.cleaned {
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

    for (base, bytes) in files.segments.extract_if(..active, |base, _| !named.contains(base)) {
        let before = named.range(..base).next_back();
        let is_replaced = before.is_some_and(|it| point.compaction.moving.contains_key(it));
        let path = names::file(dir, base, FileKind::Log);

        if bytes == 0 || is_replaced && !was_moved(disk, &path) {
            leftovers.push(path);
        } else {
            files.strays.push(base);
        }
    }

    Ok(())
}
