//! The readers of the formats that only earlier releases write.
//!
//! Each takes stored bytes and returns their equivalent in the current format. Other bytes, damaged
//! ones too, come back unchanged, so the current reader accepts or refuses them.
//!
//! No file is converted on disk beforehand. Only a start reads these files, and it retires them with
//! steps that are safe under a crash: it replays and removes the journal, and replaces the recovery
//! point. An earlier rewrite would need free space, and would change the recovery point's time, by
//! which recovery recognizes files that an operator has moved. Objects in a bucket are never rewritten.

use std::collections::BTreeMap;

use bytes::Bytes;
use quipu_protocol::ids::{LogId, Offset};

use crate::disk::{Disk, DiskResult};
use crate::files::checksummed_file::{seal, unseal};
use crate::files::names::{self, FileKind};
use crate::files::zeros::are_zeros;
use crate::ops::SegmentSpan;

/// An empty list in postcard.
const EMPTY_LIST: &[u8] = &[0];
/// The most zeros by which 0.2.0 has extended a segment file in advance.
const MAX_PREALLOCATED: u64 = 1 << 20;

/// Converts a recovery point of versions 1 to 3, which have the contents of version 4. Releases up to
/// 1.0.0 write version 1 at a clean shutdown.
pub(crate) fn recovery_point(file: Bytes) -> Bytes {
    let old = (1..=3).find_map(|version| contents_of(version, &file));

    old.map_or(file, |contents| seal(4, &contents))
}

/// Converts a journal frame of version 1, whose head ends before the synced parts. 0.2.0 and 0.3.0
/// write only such frames, and 1.0.0 puts an empty one into each file.
pub(crate) fn journal_frame(frame: Bytes) -> Bytes {
    /// The generation, and the log, segment, position and length of each write.
    type Head = (u64, Vec<(LogId, Offset, u64, u64)>);

    let Some(contents) = contents_of(1, &frame) else { return frame };
    let Ok((_, records)) = postcard::take_from_bytes::<Head>(&contents) else { return frame };
    let head = &contents[..contents.len() - records.len()];

    seal(2, &[head, EMPTY_LIST, records].concat())
}

/// Converts the index of a remote segment of version 1, which ends before the early uploads.
pub(crate) fn object_index(frame: Bytes) -> Bytes {
    contents_of(1, &frame).map_or(frame, |contents| seal(2, &[&contents, EMPTY_LIST].concat()))
}

/// Converts an owner's object of version 1, which ends before the token.
pub(crate) fn owner(text: &str) -> String {
    match text.strip_prefix("quipu remote storage 1") {
        Some(id) => format!("quipu remote storage 2{id}\n0\n"),
        None => text.to_owned(),
    }
}

/// Truncates closed segments whose files end with zeros, as 0.2.0 could leave them. `spans` are the
/// segments of the recovery point, and `lengths` those of the files.
///
/// The truncation at the end of a segment may never have become durable. If the process dies
/// between the truncation and its sync, the next start still finds the short file, and only a power
/// loss brings the old length back.
pub(crate) fn truncate_preallocated<D: Disk>(
    disk: &D,
    dir: &str,
    spans: &[SegmentSpan],
    lengths: &mut BTreeMap<Offset, u64>,
) -> DiskResult<()> {
    let Some((_, closed)) = spans.split_last() else { return Ok(()) };

    for span in closed {
        let Some(bytes) = lengths.get_mut(&span.base) else { continue };
        if *bytes <= span.bytes || *bytes - span.bytes > MAX_PREALLOCATED {
            continue;
        }

        let file = disk.open(&names::file(dir, span.base, FileKind::Log))?;
        let beyond = (*bytes - span.bytes) as usize;
        let rest = disk.read_at(&file, span.bytes, beyond)?;

        if rest.len() == beyond && are_zeros(&rest) {
            disk.set_len(&file, span.bytes)?;
            *bytes = span.bytes;
        }
    }

    Ok(())
}

/// Returns the contents of an intact frame of this version. Other versions cost no checksum.
fn contents_of(version: u32, frame: &Bytes) -> Option<Bytes> {
    frame.get(4..8).filter(|found| *found == version.to_be_bytes())?;

    unseal(version, frame).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    type Conversion = fn(Bytes) -> Bytes;

    /// Generation 9, with one write of two bytes to partition 3, segment 5, at byte 70.
    fn journal_head() -> Vec<u8> {
        [&[9, 1][..], &[7; 16], &[6, 10, 70, 2]].concat()
    }

    /// Returns each conversion with an old frame and its current equivalent.
    fn frames() -> Vec<(Conversion, Bytes, Bytes)> {
        let journal = |synced: &[u8]| [&journal_head(), synced, b"ab"].concat();

        vec![
            (recovery_point, seal(1, &[1, 5, 0]), seal(4, &[1, 5, 0])),
            (recovery_point, seal(2, &[0, 5, 0]), seal(4, &[0, 5, 0])),
            (recovery_point, seal(3, &[2, 5, 0]), seal(4, &[2, 5, 0])),
            (journal_frame, seal(1, &[9, 0]), seal(2, &[9, 0, 0])),
            (journal_frame, seal(1, &journal(&[])), seal(2, &journal(&[0]))),
            (object_index, seal(1, b"fields"), seal(2, b"fields\0")),
        ]
    }

    #[test]
    fn old_frames_become_current_ones_which_stay() {
        for (convert, old, current) in frames() {
            assert_eq!(convert(old), current);
            assert_eq!(convert(current.clone()), current);
        }
    }

    #[test]
    fn damaged_and_newer_frames_are_left_to_the_current_reader() {
        for (convert, old, _) in frames() {
            for bit in 0..8 * old.len() {
                let mut flipped = old.to_vec();
                flipped[bit / 8] ^= 1 << (bit % 8);
                assert_eq!(convert(flipped.clone().into()), flipped);
            }
            for length in 0..old.len() {
                assert_eq!(convert(old.slice(..length)), old[..length]);
            }
            assert_eq!(convert(seal(5, &[0])), seal(5, &[0]));
        }
    }
}
