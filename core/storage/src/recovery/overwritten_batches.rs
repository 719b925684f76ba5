//! Intact batches in a place where the append journal has others. An operator has then replaced the
//! segment after the crash, and its file may be the only copy of its records.

use quipu_protocol::ids::Offset;

use crate::disk::{Disk, DiskResult};
use crate::files::names::{self, FileKind};
use crate::files::truncated_tails::{self, FileRange};
use crate::ops::TailKind;
use crate::recovery::journal_holes::Appends;
use crate::segment::batch_scanner::{BatchScanner, ScanError};

/// The number of bytes read at once.
const CHUNK: usize = 256 << 10;

/// Copies a segment from the first intact batch on that these appends would change. Returns false if
/// the disk has no room for that.
pub(crate) fn keep<D: Disk>(
    disk: &D,
    dir: &str,
    base: Offset,
    file: &D::File,
    appends: &Appends,
) -> DiskResult<bool> {
    let Some(changed) = first_change(disk, file, appends)? else { return Ok(true) };
    let mut scanner = BatchScanner::headers(disk, file.clone(), 0, disk.len(file)?)
        .whole(CHUNK)
        .with_gaps_below(Some(Offset(i64::MAX)));

    let batch = loop {
        match scanner.next() {
            Ok(Some(batch)) if changed < batch.position + batch.size => break batch,
            Ok(Some(_)) => {}
            // The replay repairs damage.
            Ok(None) | Err(ScanError::Bad { .. }) => return Ok(true),
            Err(ScanError::Io(error)) => return Err(error),
        }
    };

    let rest =
        FileRange { path: names::file(dir, base, FileKind::Log), from: batch.position, to: None };
    let from = batch.header.base_offset;
    let tail = truncated_tails::keep(disk, dir, from, &[rest], Some(TailKind::Diverged))?;

    Ok(tail.is_none_or(|tail| tail.file.is_some()))
}

/// Returns the position of the first byte that these appends would change, other than a zero.
fn first_change<D: Disk>(disk: &D, file: &D::File, appends: &Appends) -> DiskResult<Option<u64>> {
    let mut changes = Vec::new();

    for (position, batches) in appends {
        let stored = disk.read_at(file, *position, batches.len())?;
        if batches.starts_with(&stored) {
            continue;
        }

        let changed = stored.iter().zip(batches).position(|(old, new)| old != new && *old != 0);
        changes.extend(changed.map(|at| position + at as u64));
    }
    Ok(changes.into_iter().min())
}
