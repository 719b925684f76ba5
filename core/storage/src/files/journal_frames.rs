//! The frames in the files of the append journal.

use bytes::Bytes;
use quipu_protocol::ids::{LogId, Offset};
use serde::{Deserialize, Serialize};

use crate::files::checksummed_file::{self, FRAME_BYTES};
use crate::segment::file_cache::SegmentKey;

/// The version of the journal's frames.
const VERSION: u32 = 1;

/// The most bytes of a [`WriteLocation`], and of the rest of a head: a topic id and four varints.
const HEAD_BYTES_A_WRITE: usize = 16 + 5 + 3 * 10;

/// A write to a segment, at the end of its batches.
pub(crate) struct SegmentWrite {
    pub(crate) key: SegmentKey,
    pub(crate) position: u64,
    pub(crate) parts: Vec<Bytes>,
}

/// The head of a frame. The bytes of all writes follow it.
#[derive(Serialize, Deserialize)]
pub(crate) struct Head {
    pub(crate) generation: u64,
    pub(crate) writes: Vec<WriteLocation>,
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
pub(crate) fn most_frame_bytes(writes: &[SegmentWrite]) -> usize {
    head_room(writes) + writes.iter().flat_map(|write| &write.parts).map(Bytes::len).sum::<usize>()
}

fn head_room(writes: &[SegmentWrite]) -> usize {
    FRAME_BYTES + (writes.len() + 1) * HEAD_BYTES_A_WRITE
}

/// Returns the next frame.
pub(crate) fn encode(generation: u64, writes: &[SegmentWrite]) -> Bytes {
    let place = |write: &SegmentWrite| WriteLocation {
        log: write.key.log,
        base: write.key.base,
        position: write.position,
        bytes: write.parts.iter().map(|part| part.len() as u64).sum(),
    };

    let head = Head { generation, writes: writes.iter().map(place).collect() };

    // One buffer, so that the records are copied once.
    let mut frame = Vec::with_capacity(most_frame_bytes(writes));
    frame.resize(head_room(writes), 0);
    let head = postcard::to_slice(&head, &mut frame[FRAME_BYTES..]).expect("there is room").len();
    frame.truncate(FRAME_BYTES + head);

    for write in writes {
        write.parts.iter().for_each(|part| frame.extend_from_slice(part));
    }

    checksummed_file::seal_in_place(VERSION, &mut frame);
    Bytes::from(frame)
}

/// Returns the first frame, and what follows it. `None` if there is no whole one.
pub(crate) fn decode(journal: &Bytes) -> Option<(Head, Bytes, Bytes)> {
    let length = checksummed_file::length(journal)?;
    let end = FRAME_BYTES.checked_add(length).filter(|end| *end <= journal.len())?;
    let contents = checksummed_file::unseal(VERSION, &journal.slice(..end)).ok()?;
    let (head, rest): (Head, &[u8]) = postcard::take_from_bytes(&contents).ok()?;
    let bytes = contents.slice(contents.len() - rest.len()..);
    let wanted = head.writes.iter().try_fold(0_u64, |sum, write| sum.checked_add(write.bytes));
    (wanted == Some(bytes.len() as u64)).then(|| (head, bytes, journal.slice(end..)))
}

#[test]
fn head_with_the_largest_numbers_fits_its_room() {
    let log = LogId { topic: quipu_protocol::ids::TopicId([255; 16]), partition: i32::MIN };
    let key = SegmentKey { log, base: Offset(i64::MIN), generation: 0 };
    let write = |_| SegmentWrite { key, position: u64::MAX, parts: vec![Bytes::from("ab")] };

    for count in [0, 1, 300] {
        let frame = encode(u64::MAX, &(0..count).map(write).collect::<Vec<_>>());
        let (head, records, rest) = decode(&frame).unwrap();

        assert_eq!((head.writes.len(), records.len(), rest.len()), (count, 2 * count, 0));
    }
}
