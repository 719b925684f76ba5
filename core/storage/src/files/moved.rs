//! The signs that an operator has moved a file into the log directory. Unlike a copy, such a file may
//! be the only one with its records.

use quipu_protocol::record::Batch;
use quipu_protocol::record::batch::HEADER_BYTES;

use crate::disk::{Disk, DiskResult};
use crate::error::BatchDefect;
use crate::files::names;
use crate::ops::SegmentSpan;

/// Returns whether a file or a directory was renamed after the last write to it. That is also true of
/// the segments that compaction has written.
pub(crate) fn looks_moved<D: Disk>(disk: &D, path: &str) -> bool {
    disk.moved_at(path).is_some()
}

/// Returns whether a file or a directory was moved after the recovery point was written. A write to
/// it, or a new entry in it, erases that evidence.
pub(crate) fn was_moved<D: Disk>(disk: &D, path: &str) -> bool {
    let point_written = || disk.written_at(names::RECOVERY_POINT).ok();

    disk.moved_at(path).is_some_and(|moved| Some(moved) > point_written())
}

/// Compares the first batch in a file with the segment that the file should hold.
pub(crate) fn first_batch_defect<D: Disk>(
    disk: &D,
    path: &str,
    span: &SegmentSpan,
) -> DiskResult<Option<BatchDefect>> {
    Ok(match Batch::peek(&disk.read_at(&disk.open(path)?, 0, HEADER_BYTES)?) {
        Ok((header, _)) if header.max_timestamp == span.first_timestamp => None,
        Ok(_) => Some(BatchDefect::OtherFirstBatch),
        Err(error) => Some(BatchDefect::Malformed(error)),
    })
}
