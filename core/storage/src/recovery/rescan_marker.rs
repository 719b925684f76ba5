//! The marker file of a log that a rescan has taken offline. The new recovery point has no entry for
//! such a log, so later starts would take it for a new one, of which a crash may have left any part.

use std::collections::BTreeMap;

use quipu_protocol::ids::Offset;

use crate::disk::{Disk, DiskResult};
use crate::error::LogDamage;
use crate::files::names::{self, FileKind, RescanMarker};
use crate::recovery::log_files::LogFiles;

/// Makes later starts rescan a damaged log. A marker that is there already stays as it is.
pub(crate) fn mark<D: Disk>(disk: &D, dir: &str, files: &LogFiles) -> DiskResult<()> {
    let ends = files.segments.first_key_value().zip(files.segments.last_key_value());

    if let (None, Some(((&first, _), (&last, &last_bytes)))) = (files.rescan_marker, ends) {
        disk.create(&names::rescan_marker(dir, RescanMarker { first, last, last_bytes }))?;
    }
    disk.sync(&[], &[dir])
}

/// Checks that a log has lost nothing at either end since it was marked. Reading it shows only what
/// is missing in between.
pub(crate) fn check_ends(
    dir: &str,
    marker: RescanMarker,
    segments: &BTreeMap<Offset, u64>,
) -> Result<(), LogDamage> {
    for (base, synced) in [(marker.first, 0), (marker.last, marker.last_bytes)] {
        let path = names::file(dir, base, FileKind::Log);
        let Some(&bytes) = segments.get(&base) else {
            return Err(LogDamage::SegmentMissing { path, base });
        };

        if bytes < synced {
            return Err(LogDamage::WrongLength { path, base, bytes, synced });
        }
    }
    Ok(())
}
