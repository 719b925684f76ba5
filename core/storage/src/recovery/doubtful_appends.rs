//! Appends in the journal that a start must neither replay nor drop. They are kept in a file beside
//! their segment.
//!
//! A power loss can leave a frame unfinished, or keep a later frame without an earlier one, because
//! syncs overlap. Such appends were not acknowledged, and in their segments they would look like
//! records that the disk has damaged. But damage leaves the same, with acknowledged appends.

use std::ops::Range;

use bytes::Bytes;
use quipu_protocol::ids::Offset;
use quipu_protocol::record::Batch;

use crate::disk::{Disk, DiskResult};
use crate::files::zeros::are_zeros;
use crate::files::{names, truncated_tails};
use crate::recovery::journal_holes::Appends;
use crate::segment::batch_scanner::{BatchScanner, ScanError};

/// The bytes of a segment that are read at once.
const SCANNED_BYTES: usize = 256 << 10;

/// Takes the appends after the first hole out of `appends`, and returns them. `intact` is the number
/// of bytes of the segment that were durable.
pub(crate) fn split_at_hole<D: Disk>(
    disk: &D,
    segment: &D::File,
    mut intact: u64,
    appends: &mut Appends,
) -> DiskResult<Appends> {
    appends.sort_by_key(|(position, _)| *position);
    let mut continuing = 0;

    for (position, batches) in appends.iter() {
        if *position > intact && !has_batches(disk, segment, intact..*position)? {
            break;
        }
        intact = intact.max(position + batches.len() as u64);
        continuing += 1;
    }

    Ok(appends.split_off(continuing))
}

/// Returns whether these bytes of a segment are intact batches.
fn has_batches<D: Disk>(disk: &D, file: &D::File, bytes: Range<u64>) -> DiskResult<bool> {
    let scanner = BatchScanner::headers(disk, file.clone(), bytes.start, bytes.end);
    let mut scanner = scanner.whole(SCANNED_BYTES).with_gaps_below(Some(Offset(i64::MAX)));

    loop {
        match scanner.next() {
            Ok(Some(_)) => {}
            Ok(None) => return Ok(true),
            Err(ScanError::Bad { .. }) => return Ok(false),
            Err(ScanError::Io(error)) => return Err(error),
        }
    }
}

/// Writes the appends that their segment lacks to a file in the directory of its log, durably.
/// Returns false if the disk has no room for it.
pub(crate) fn keep<D: Disk>(
    disk: &D,
    dir: &str,
    base: Offset,
    segment: &D::File,
    mut appends: Appends,
) -> DiskResult<bool> {
    appends.sort_by_key(|(position, _)| *position);
    let length = disk.len(segment)?;
    let mut parts = Vec::new();

    for (position, batches) in appends {
        let is_there =
            position < length && disk.read_at(segment, position, batches.len())? == batches;
        parts.extend((!is_there && !are_zeros(&batches)).then_some(batches));
    }
    if parts.is_empty() {
        return Ok(true);
    }

    let offsets = offsets_of(&parts).unwrap_or(base..base);
    let path = names::doubtful_appends(dir, offsets.start, offsets.end);
    truncated_tails::save_with(disk, dir, &path, |tmp| {
        let file = disk.create(tmp)?;
        disk.write_at(&file, 0, &parts)?;
        Ok(file)
    })
}

/// Returns the offsets from the first batch to the last, if there is one.
fn offsets_of(parts: &[Bytes]) -> Option<Range<Offset>> {
    let batches = parts.iter().flat_map(|part| {
        let mut rest = part.clone();
        std::iter::from_fn(move || Batch::take(&mut rest).ok())
    });
    let offsets = batches.map(|batch| batch.header().base_offset..batch.header().next_offset());
    let offsets =
        offsets.filter(|offsets| Offset(0) <= offsets.start && offsets.start < offsets.end);

    offsets.reduce(|first, last| first.start..last.end)
}
