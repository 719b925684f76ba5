//! Compares the segments that an operator has moved into a log with its recovery point.

use crate::disk::Disk;
use crate::error::LogDamage;
use crate::files::moved::{first_batch_defect, looks_moved, was_moved};
use crate::files::names::{self, FileKind};
use crate::files::recovery_point::LogPoint;
use crate::recovery::error::RecoveryError;
use crate::recovery::log_files::{LogFiles, check_last_batch, standing};

/// Checks that the moved segments of a log are those of the recovery point.
///
/// A run with an offline log never counts as ended in order. The next start therefore checks
/// earlier moves too, and the log stays offline.
pub(crate) fn check_moved_segments<D: Disk>(
    disk: &D,
    dir: &str,
    point: &LogPoint,
    files: &LogFiles,
    has_stopped_in_order: bool,
) -> Result<(), RecoveryError> {
    let is_moved = if has_stopped_in_order { was_moved } else { looks_moved };
    let is_dir_moved = is_moved(disk, dir);
    let mut is_any_moved = false;

    for span in standing(point, files).into_iter().filter(|span| span.bytes > 0) {
        let path = names::file(dir, span.base, FileKind::Log);
        if !is_dir_moved && !is_moved(disk, &path) {
            continue;
        }
        is_any_moved = true;

        // A bad sector must not keep a broker from starting. The readers will find it.
        if let Ok(Some(defect)) = first_batch_defect(disk, &path, &span) {
            return Err(LogDamage::BadBatch { path, position: 0, offset: span.base, defect }.into());
        }
    }

    if is_any_moved { check_last_batch(disk, dir, point, files) } else { Ok(()) }
}
