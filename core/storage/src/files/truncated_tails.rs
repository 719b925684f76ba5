//! Truncated bytes that may have been acknowledged records. They are kept in a file beside the
//! segments: `<first offset>-<end offset>.torn`, `.holed` or `.damaged` if recovery truncates them,
//! `.diverged` if a follower does.

use bytes::Bytes;
use quipu_protocol::ids::Offset;
use quipu_protocol::record::Batch;
use quipu_protocol::record::batch::HEADER_BYTES;

use crate::disk::{Disk, DiskResult, SECTOR};
use crate::files::zeros::are_zeros;
use crate::files::{checksummed_file, kept, names};
use crate::ops::{TailKind, TruncatedTail};

/// The number of bytes read at once.
const CHUNK: usize = 256 << 10;
/// Bytes count as the header of a later batch only if it begins within so many offsets of the known
/// ones.
const NEARBY_OFFSETS: i64 = 1 << 20;

/// The part of a segment file from a position on.
pub(crate) struct FileRange {
    pub(crate) path: String,
    pub(crate) from: u64,
    /// The position at which it ends, or `None` for the end of the file.
    pub(crate) to: Option<u64>,
}

/// What the truncated bytes contain.
struct Survey {
    /// The offset at which the log ends.
    from: Offset,
    /// The end offset of the last batch that has a readable header.
    to: Offset,
    /// True if a batch with a readable header begins after the first byte.
    has_later_batches: bool,
    /// The position in the first file at which the first batch should end, if its header can be
    /// read.
    first_batch_end: Option<u64>,
    /// For each range, the position after its last byte that is not zero.
    written_to: Vec<Option<u64>>,
    /// The length of the first file.
    first_length: u64,
}

/// Copies what recovery is about to truncate from a log that ends at `end`, durably. Returns `None`
/// if there are only zeros. On a full disk, the bytes are not kept.
/// Without a `known_kind`, the kind is guessed from the bytes.
pub(crate) fn keep<D: Disk>(
    disk: &D,
    dir: &str,
    end: Offset,
    ranges: &[FileRange],
    known_kind: Option<TailKind>,
) -> DiskResult<Option<TruncatedTail>> {
    let survey = Survey::of(disk, end, ranges)?;
    if survey.written_to.iter().all(Option::is_none) {
        return Ok(None);
    }

    let kind = match known_kind {
        Some(kind) => kind,
        None => survey.kind(disk, ranges)?,
    };
    let path = names::tail(dir, survey.from, survey.to, kind);
    let file = save(disk, dir, &path, ranges)?.then_some(path);

    Ok(Some(TruncatedTail { from: survey.from, to: survey.to, kind, file }))
}

/// Writes the ranges to a new file in `dir`, durably. Returns false if the disk has no room for
/// it.
pub(crate) fn save<D: Disk>(
    disk: &D,
    dir: &str,
    path: &str,
    ranges: &[FileRange],
) -> DiskResult<bool> {
    save_with(disk, dir, path, |tmp| copy(disk, ranges, tmp))
}

/// Does the same with the file that `write` creates under the name that it is given.
pub(crate) fn save_with<D: Disk>(
    disk: &D,
    dir: &str,
    path: &str,
    write: impl FnOnce(&str) -> DiskResult<D::File>,
) -> DiskResult<bool> {
    let tmp = format!("{path}{}", names::TMP);

    match write(&tmp).and_then(|file| disk.sync(&[file], &[])) {
        Ok(()) => {
            kept::rename(disk, &tmp, path)?;
            disk.sync(&[], &[dir])?;
            Ok(true)
        }
        Err(error) if error.is_shortage() => {
            checksummed_file::remove_if_there(disk, &tmp)?;
            Ok(false)
        }
        Err(error) => Err(error),
    }
}

/// Returns the tail at which a log still ends: this start or an earlier one has truncated it, and
/// nothing was appended since. Torn tails at other offsets are added to `leftovers`.
pub(crate) fn at_end<D: Disk>(
    disk: &D,
    end: Offset,
    mut tails: Vec<TruncatedTail>,
    leftovers: &mut Vec<String>,
) -> Option<TruncatedTail> {
    tails.sort_by_key(|tail| (tail.from, tail.kind, tail.to, tail.file.is_some()));
    tails.dedup();
    let (current, earlier): (Vec<_>, Vec<_>) =
        tails.into_iter().partition(|tail| tail.from == end && tail.kind != TailKind::Diverged);

    let torn = earlier.into_iter().filter(|tail| tail.kind == TailKind::Torn);
    leftovers.extend(torn.filter_map(|tail| tail.file));

    // A start that was interrupted has left a part of its tail in the log. The next one has kept
    // that again, and may have read another end offset from it.
    let files = || current.iter().filter_map(|tail| tail.file.as_deref());
    let is_part = |part: &str| {
        let mut others = files().filter(|whole| *whole != part);
        others.any(|whole| matches!(kept::excess(disk, whole, part), Ok(Some(1..))))
    };
    current.iter().rfind(|tail| !tail.file.as_deref().is_some_and(is_part)).cloned()
}

impl Survey {
    fn of<D: Disk>(disk: &D, end: Offset, ranges: &[FileRange]) -> DiskResult<Survey> {
        let mut survey = Survey {
            from: end,
            to: end,
            has_later_batches: false,
            first_batch_end: None,
            written_to: Vec::new(),
            first_length: 0,
        };

        for range in ranges {
            let file = disk.open(&range.path)?;
            let length = disk.len(&file)?;
            let is_first = survey.written_to.is_empty();
            if is_first {
                survey.first_length = length;
            }

            let mut written_to = None;
            for at in (range.from..length).step_by(CHUNK) {
                // A header may begin in one chunk and end in the next.
                let bytes = disk.read_at(&file, at, CHUNK + HEADER_BYTES)?;
                if are_zeros(&bytes) {
                    continue;
                }

                let last = bytes.iter().rposition(|byte| *byte != 0).expect("not all are zeros");
                written_to = Some(at + last as u64 + 1);
                survey.find_headers(&bytes, (is_first && at == range.from).then_some(at));
            }

            survey.written_to.push(written_to);
        }

        Ok(survey)
    }

    /// Notes the batch headers in a chunk. `first_position` is its place in the file, if the tail
    /// begins with it.
    fn find_headers(&mut self, bytes: &Bytes, first_position: Option<u64>) {
        let mut at = 0;

        while at < CHUNK && at + HEADER_BYTES <= bytes.len() {
            let base = i64::from_be_bytes(bytes[at..at + 8].try_into().expect("eight bytes"));
            let is_nearby = (self.from.0..self.to.0.saturating_add(NEARBY_OFFSETS)).contains(&base);

            if is_nearby && let Ok((header, size)) = Batch::peek(&bytes[at..]) {
                match first_position.filter(|_| at == 0) {
                    Some(position) => self.first_batch_end = Some(position + size as u64),
                    None => self.has_later_batches = true,
                }
                self.to = header.next_offset().max(self.from);
            }
            at += 1;
        }
    }

    fn kind<D: Disk>(&self, disk: &D, ranges: &[FileRange]) -> DiskResult<TailKind> {
        if self.is_torn() {
            return Ok(TailKind::Torn);
        }

        let first = &ranges[0];
        let end = self.first_batch_end.unwrap_or(first.from + HEADER_BYTES as u64);
        let file = disk.open(&first.path)?;

        let mut at = first.from;
        while at < end {
            let next = (at + 1).next_multiple_of(SECTOR);
            let sector = disk.read_at(&file, at, (next - at) as usize)?;

            // The sector may end within the base offset, whose first bytes are often zeros anyway.
            let is_as_written = at == first.from && self.from.0.to_be_bytes().starts_with(&sector);
            if are_zeros(&sector) && (sector.is_empty() || !is_as_written) {
                return Ok(TailKind::Holed);
            }
            at = next;
        }

        Ok(TailKind::Damaged)
    }

    /// Returns whether the tail is one batch whose last sectors were never written.
    fn is_torn(&self) -> bool {
        let Some(Some(written_to)) = self.written_to.first() else {
            return !self.has_later_batches;
        };
        let present_to = written_to.next_multiple_of(SECTOR).min(self.first_length);

        !self.has_later_batches && self.first_batch_end.is_none_or(|end| present_to < end)
    }
}

/// Writes the ranges to a new file, which the caller must sync.
pub(crate) fn copy<D: Disk>(disk: &D, ranges: &[FileRange], path: &str) -> DiskResult<D::File> {
    let copy = disk.create(path)?;
    let mut length = 0;

    for range in ranges {
        let file = disk.open(&range.path)?;
        let end = range.to.map_or_else(|| disk.len(&file), Ok)?;

        for at in (range.from..end).step_by(CHUNK) {
            let bytes = disk.read_at(&file, at, (end - at).min(CHUNK as u64) as usize)?;
            let read = bytes.len() as u64;

            disk.write_at(&copy, length, &[bytes])?;
            length += read;
        }
    }

    Ok(copy)
}
