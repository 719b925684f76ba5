//! The frames in the files of the append journal.

use bytes::Bytes;
use quipu_protocol::ids::{LogId, Offset};
use serde::{Deserialize, Serialize};

use crate::files::checksummed_file::{self, FRAME_BYTES};
use crate::migrate;
use crate::segment::file_cache::SegmentKey;

/// The version of the journal's frames.
const VERSION: u32 = 2;

/// The most bytes of a [`WriteLocation`], and of the rest of a head: a topic id and four varints.
const HEAD_BYTES_A_WRITE: usize = 16 + 5 + 3 * 10;

/// The most bytes of a [`SyncedPart`]: three varints.
const HEAD_BYTES_A_PART: usize = 3 * 10;

/// A write to a segment, at the end of its batches.
pub(crate) struct SegmentWrite {
    pub(crate) key: SegmentKey,
    pub(crate) position: u64,
    pub(crate) parts: Vec<Bytes>,
}

/// The head of a frame. The bytes of all writes follow it.
#[derive(Deserialize)]
pub(crate) struct Head {
    pub(crate) generation: u64,
    pub(crate) writes: Vec<WriteLocation>,
    /// What the files of this lane had synced when the frame was written. Without it, a damaged
    /// frame at the end of one file could not be told from an unfinished one.
    pub(crate) synced: Vec<SyncedPart>,
}

impl Head {
    fn written_bytes(&self) -> Option<u64> {
        self.writes.iter().try_fold(0_u64, |sum, write| sum.checked_add(write.bytes))
    }
}

/// The frames at the start of a file of the journal that are durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct SyncedPart {
    /// The number of the file.
    pub(crate) file: u64,
    pub(crate) generation: u64,
    pub(crate) bytes: u64,
}

/// Where a write belongs.
#[derive(Serialize, Deserialize)]
pub(crate) struct WriteLocation {
    pub(crate) log: LogId,
    pub(crate) base: Offset,
    pub(crate) position: u64,
    pub(crate) bytes: u64,
}

/// Returns an upper bound for the size of a frame.
pub(crate) fn most_frame_bytes(writes: &[SegmentWrite], synced: &[SyncedPart]) -> usize {
    let records: usize = writes.iter().flat_map(|write| &write.parts).map(Bytes::len).sum();

    head_room(writes, synced) + records
}

fn head_room(writes: &[SegmentWrite], synced: &[SyncedPart]) -> usize {
    FRAME_BYTES + (writes.len() + 1) * HEAD_BYTES_A_WRITE + synced.len() * HEAD_BYTES_A_PART
}

/// Returns the next frame.
pub(crate) fn encode(generation: u64, writes: &[SegmentWrite], synced: &[SyncedPart]) -> Bytes {
    let place = |write: &SegmentWrite| WriteLocation {
        log: write.key.log,
        base: write.key.base,
        position: write.position,
        bytes: write.parts.iter().map(|part| part.len() as u64).sum(),
    };

    // The fields of a `Head`, which would need a copy of `synced`.
    let head = (generation, Vec::from_iter(writes.iter().map(place)), synced);

    // One buffer, so that the records are copied once.
    let mut frame = Vec::with_capacity(most_frame_bytes(writes, synced));
    frame.resize(head_room(writes, synced), 0);
    let head = postcard::to_slice(&head, &mut frame[FRAME_BYTES..]).expect("there is room").len();
    frame.truncate(FRAME_BYTES + head);

    for write in writes {
        write.parts.iter().for_each(|part| frame.extend_from_slice(part));
    }

    checksummed_file::seal_in_place(VERSION, &mut frame);
    Bytes::from(frame)
}

/// Returns what a file begins with: a frame without writes, which hides those of earlier generations.
pub(crate) fn beginning(generation: u64) -> Bytes {
    encode(generation, &[], &[])
}

/// Returns whether bytes begin like a frame, which may be invalid.
pub(crate) fn is_like_frame(bytes: &[u8]) -> bool {
    checksummed_file::is_like_header(VERSION, bytes)
}

/// Returns the head of an invalid frame and the bytes after it, if its lengths agree with the header.
pub(crate) fn guess(journal: &Bytes) -> Option<(Head, Bytes)> {
    let length = checksummed_file::length(journal)?;
    let contents = &journal[FRAME_BYTES..];
    let (head, rest): (Head, &[u8]) = postcard::take_from_bytes(contents).ok()?;

    let after_head = length.checked_sub(contents.len() - rest.len())?;
    (head.written_bytes()? == after_head as u64).then(|| (head, journal.slice_ref(rest)))
}

/// Returns the first frame, and what follows it. `None` if there is no whole one.
pub(crate) fn decode(journal: &Bytes) -> Option<(Head, Bytes, Bytes)> {
    let length = checksummed_file::length(journal)?;
    let end = FRAME_BYTES.checked_add(length).filter(|end| *end <= journal.len())?;
    let frame = migrate::journal_frame(journal.slice(..end));

    let contents = checksummed_file::unseal(VERSION, &frame).ok()?;
    let (head, bytes): (Head, &[u8]) = postcard::take_from_bytes(&contents).ok()?;
    let is_whole = head.written_bytes()? == bytes.len() as u64;

    is_whole.then(|| (head, contents.slice_ref(bytes), journal.slice(end..)))
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::TopicId;

    use super::*;

    #[test]
    fn head_with_the_largest_numbers_fits_its_room() {
        let log = LogId { topic: TopicId([255; 16]), partition: i32::MIN };
        let key = SegmentKey { log, base: Offset(i64::MIN), generation: 0 };
        let write = |_| SegmentWrite { key, position: u64::MAX, parts: vec![Bytes::from("ab")] };
        let synced = [SyncedPart { file: u64::MAX, generation: u64::MAX, bytes: u64::MAX }; 10];

        for count in [0, 1, 300] {
            let frame = encode(u64::MAX, &(0..count).map(write).collect::<Vec<_>>(), &synced);
            let (head, records, rest) = decode(&frame).unwrap();

            assert_eq!((head.writes.len(), records.len(), rest.len()), (count, 2 * count, 0));
            assert_eq!(head.synced, synced);
        }
    }

    #[test]
    fn versions_have_these_bytes() {
        let log = LogId { topic: TopicId([7; 16]), partition: 3 };
        let key = SegmentKey { log, base: Offset(5), generation: 0 };
        let writes = [SegmentWrite { key, position: 70, parts: vec![Bytes::from("ab")] }];
        let synced = [SyncedPart { file: 3, generation: 8, bytes: 100 }];
        let places = [&[9, 1][..], &[7; 16], &[6, 10, 70, 2]].concat();

        let second = checksummed_file::seal(2, &[&places[..], &[1, 3, 8, 100], b"ab"].concat());
        assert_eq!(encode(9, &writes, &synced), second);

        let first = checksummed_file::seal(1, &[&places[..], b"ab"].concat());
        let (head, records, _) = decode(&first).unwrap();
        assert_eq!((head.generation, head.writes[0].position, &records[..]), (9, 70, &b"ab"[..]));
        assert_eq!(head.synced, []);
    }
}
