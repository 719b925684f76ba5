//! Intact batches in a place where the append journal has others. An operator has then replaced the
//! segment after the crash, and its file may be the only copy of its records.

use std::collections::BTreeMap;
use std::ops::Range;

use quipu_protocol::ids::Offset;
use quipu_protocol::record::Batch;
use quipu_protocol::record::batch::HEADER_BYTES;

use crate::disk::{Disk, DiskResult};
use crate::files::names::{self, FileKind};
use crate::files::truncated_tails::{self, FileRange};
use crate::ops::TailKind;
use crate::recovery::journal_holes::Appends;
use crate::segment::batch_scanner::{BatchScanner, ScanError, ScannedBatch};

/// The number of bytes read at once.
const CHUNK: usize = 256 << 10;

/// For each append that changes bytes other than zeros, the positions of the first and the last.
type Changes = BTreeMap<u64, u64>;

/// Copies a segment from the first intact batch on that these appends would change. Returns false if
/// the disk has no room for that.
pub(crate) fn keep<D: Disk>(
    disk: &D,
    dir: &str,
    base: Offset,
    file: &D::File,
    appends: &Appends,
) -> DiskResult<bool> {
    let changes = find_changes(disk, file, appends)?;
    let Some(batch) = first_changed_batch(disk, file, &changes)? else { return Ok(true) };

    let rest =
        FileRange { path: names::file(dir, base, FileKind::Log), from: batch.position, to: None };
    let from = batch.header.base_offset;
    let tail = truncated_tails::keep(disk, dir, from, &[rest], Some(TailKind::Diverged))?;

    Ok(tail.is_none_or(|tail| tail.file.is_some()))
}

fn find_changes<D: Disk>(disk: &D, file: &D::File, appends: &Appends) -> DiskResult<Changes> {
    let mut changes = Changes::new();

    for (position, batches) in appends {
        let stored = disk.read_at(file, *position, batches.len())?;
        if batches.starts_with(&stored) {
            continue;
        }

        let is_changed = |(old, new): (&u8, &u8)| old != new && *old != 0;
        let first = stored.iter().zip(batches.iter()).position(is_changed);
        let last = stored.iter().zip(batches.iter()).rposition(is_changed);

        if let Some((first, last)) = first.zip(last) {
            changes.insert(position + first as u64, position + last as u64);
        }
    }
    Ok(changes)
}

/// Returns the first intact batch with a change. Damage is passed over: the replay repairs it.
fn first_changed_batch<D: Disk>(
    disk: &D,
    file: &D::File,
    changes: &Changes,
) -> DiskResult<Option<ScannedBatch>> {
    let Some(&last_change) = changes.values().max() else { return Ok(None) };
    let length = disk.len(file)?;

    let scan_from = |position: u64| {
        BatchScanner::headers(disk, file.clone(), position, length)
            .whole(CHUNK)
            .with_gaps_below(Some(Offset(i64::MAX)))
    };
    let is_changed = |batch: &ScannedBatch| {
        let nearest = changes.range(..batch.position + batch.size).next_back();
        nearest.is_some_and(|(_, last)| batch.position <= *last)
    };

    let mut scanner = scan_from(0);
    loop {
        match scanner.next() {
            Ok(Some(batch)) if is_changed(&batch) => return Ok(Some(batch)),
            Ok(Some(_)) => {}
            Ok(None) => return Ok(None),
            Err(ScanError::Bad { position, .. }) => {
                let next = find_header(disk, file, position + 1..last_change + 1, length)?;
                let Some(next) = next else { return Ok(None) };
                scanner = scan_from(next);
            }
            Err(ScanError::Io(error)) => return Err(error),
        }
    }
}

/// Returns the first of these positions at which a batch may begin, in a file of this length.
fn find_header<D: Disk>(
    disk: &D,
    file: &D::File,
    positions: Range<u64>,
    length: u64,
) -> DiskResult<Option<u64>> {
    for start in positions.clone().step_by(CHUNK) {
        // A header may begin in one chunk and end in the next.
        let bytes = disk.read_at(file, start, CHUNK + HEADER_BYTES)?;
        let is_header = |position: &u64| {
            let rest = bytes.get((position - start) as usize..).unwrap_or_default();
            Batch::peek(rest).is_ok_and(|(_, size)| position + size as u64 <= length)
        };

        let found = (start..positions.end).take(CHUNK).find(is_header);
        if found.is_some() {
            return Ok(found);
        }
    }
    Ok(None)
}
