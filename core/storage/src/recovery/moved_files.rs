//! Files that an operator has moved into the log directory since the last run. Unlike a copy, such a
//! file may be the only one with its records.

use quipu_protocol::record::Batch;
use quipu_protocol::record::batch::HEADER_BYTES;

use crate::disk::Disk;
use crate::error::{BatchDefect, LogDamage};
use crate::files::names::{self, FileKind};
use crate::files::recovery_point::LogPoint;
use crate::recovery::error::RecoveryError;
use crate::recovery::log_files::{LogFiles, check_last_batch, standing};

/// Returns whether a file or a directory was moved after the recovery point was written. A write to
/// it, or a new entry in it, erases that evidence.
pub(crate) fn was_moved<D: Disk>(disk: &D, path: &str) -> bool {
    let point_written = || disk.written_at(names::RECOVERY_POINT).ok();

    disk.moved_at(path).is_some_and(|moved| Some(moved) > point_written())
}

/// Checks that the moved segments of a log are those of the recovery point. If a read found that
/// out later, the log would be copied anew and its files removed.
pub(crate) fn check_moved_segments<D: Disk>(
    disk: &D,
    dir: &str,
    point: &LogPoint,
    files: &LogFiles,
) -> Result<(), RecoveryError> {
    let is_dir_moved = was_moved(disk, dir);
    let mut is_any_moved = false;

    for span in standing(point, files).into_iter().filter(|span| span.bytes > 0) {
        let path = names::file(dir, span.base, FileKind::Log);
        if !is_dir_moved && !was_moved(disk, &path) {
            continue;
        }
        is_any_moved = true;

        let defect = match Batch::peek(&disk.read_at(&disk.open(&path)?, 0, HEADER_BYTES)?) {
            Ok((header, _)) if header.max_timestamp == span.first_timestamp => continue,
            Ok(_) => BatchDefect::OtherFirstBatch,
            Err(error) => BatchDefect::Malformed(error),
        };
        return Err(LogDamage::BadBatch { path, position: 0, offset: span.base, defect }.into());
    }

    if is_any_moved { check_last_batch(disk, dir, point, files) } else { Ok(()) }
}
