//! The hot tail: the newest batches of all logs, kept in memory for consumers that keep up. One
//! limit applies to the whole broker.
//!
//! Batches are evicted in the order in which they arrived, across all logs. Small batches are
//! copied, and so are the rewritten prefixes of large ones, each into its own memory. Otherwise a
//! batch of a hundred bytes could keep a frame of a megabyte in memory, or batches of a log that no
//! longer exists. The memory that a large batch keeps allocated is counted.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use quipu_protocol::capacity;
use quipu_protocol::ids::{LogId, LogRange, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::record::control::{is_marker, without_headers};

use crate::log::tail_memory::{FrameId, Pins};

/// Batches smaller than this are copied whole. Frames of such a size may share the memory in which
/// they arrive.
const COPIED_BELOW_BYTES: usize = 16 * 1024;
/// The memory that a batch takes beside its bytes: its entries here and in the order of eviction.
const KEPT_OVERHEAD_BYTES: usize = 128;

/// Returns whether a batch in a tail keeps the frame in which it arrived in memory, because it is
/// too large to be copied.
pub fn keeps_its_frame(batch: &Batch) -> bool {
    batch.size() >= COPIED_BELOW_BYTES
}

/// The memory of all tails together.
#[derive(Debug)]
pub struct TailSpace {
    limit: usize,
    copied: usize,
    pins: Pins,
    /// The batches in the order in which they arrived.
    order: BTreeMap<u64, (LogId, Offset)>,
    next: u64,
}

impl TailSpace {
    /// Creates a space for `limit` bytes of batches.
    pub fn new(limit: usize) -> TailSpace {
        TailSpace { limit, copied: 0, pins: Pins::default(), order: BTreeMap::new(), next: 0 }
    }

    /// Announces that the next batches are slices of a frame of this size. With `None`, each has
    /// its own memory.
    pub fn arrive(&mut self, frame_bytes: Option<usize>) {
        self.pins.arrive(frame_bytes);
    }

    /// Returns the next batch to evict, as long as the tails exceed the limit.
    pub fn overdue(&self) -> Option<(LogId, Offset)> {
        if self.used() <= self.limit {
            None
        } else {
            self.order.first_key_value().map(|(_, oldest)| *oldest)
        }
    }

    /// Returns the number of bytes in use.
    pub fn used(&self) -> usize {
        self.copied + self.pins.bytes()
    }

    fn keep(
        &mut self,
        log: LogId,
        base: Offset,
        copied: usize,
        pinned: usize,
    ) -> (u64, Option<FrameId>) {
        let at = self.next;
        self.next += 1;
        self.copied += copied + KEPT_OVERHEAD_BYTES;
        self.order.insert(at, (log, base));
        (at, (pinned > 0).then(|| self.pins.pin(pinned)))
    }

    fn drop(&mut self, kept: &Kept) {
        self.copied -= kept.head.len() + KEPT_OVERHEAD_BYTES;
        self.order.remove(&kept.at);
        if let Some(frame) = kept.frame {
            self.pins.unpin(frame);
        }
    }
}

/// The newest batches of one log.
#[derive(Debug)]
pub struct Tail {
    start: Offset,
    batches: VecDeque<Kept>,
}

#[derive(Debug)]
struct Kept {
    base: Offset,
    next: Offset,
    /// The whole batch if it is small, otherwise its first 16 bytes.
    head: Bytes,
    /// The batch in the frame in which it arrived, if it is not small.
    shared: Option<Box<Batch>>,
    /// Its position in the order of eviction.
    at: u64,
    frame: Option<FrameId>,
    is_marker: bool,
}

impl Kept {
    fn size(&self) -> usize {
        self.shared.as_deref().map_or(self.head.len(), Batch::size)
    }

    fn batch(&self) -> Batch {
        match self.shared.as_deref() {
            Some(batch) => batch.clone(),
            None => Batch::take(&mut self.head.clone()).expect("it was a batch when it was copied"),
        }
    }
}

impl Tail {
    /// Creates an empty tail for a log that ends at `end`.
    pub fn new(end: Offset) -> Tail {
        Tail { start: end, batches: VecDeque::new() }
    }

    /// Returns the first offset in the tail, or the log end offset if the tail is empty.
    pub fn start(&self) -> Offset {
        self.start
    }

    /// Adds a batch that already has its offsets and epoch.
    pub fn push(&mut self, log: LogId, batch: &Batch, space: &mut TailSpace) {
        let header = batch.header();
        let prefix = batch.prefix();
        let rest = batch.rest();
        let (head, shared) = if keeps_its_frame(batch) {
            (Bytes::copy_from_slice(&prefix), Some(Box::new(batch.clone())))
        } else {
            (Bytes::from([&prefix[..], &rest[..]].concat()), None)
        };

        let pinned = if shared.is_some() { rest.len() } else { 0 };
        let (at, frame) = space.keep(log, header.base_offset, head.len(), pinned);
        let base = header.base_offset;
        let next = header.next_offset();
        let is_marker = is_marker(header);
        self.batches.push_back(Kept { base, next, head, shared, at, frame, is_marker });
    }

    /// Returns whole batches, beginning with the one that contains `range.from`, as long as they
    /// fit. The caller has checked that this batch is in the tail. They are for a consumer, so
    /// markers lose their headers.
    pub fn read(&self, range: &LogRange) -> Vec<Bytes> {
        let mut chunks = Vec::new();
        for kept in self.fitting(range) {
            if let Some(plain) = kept.is_marker.then(|| without_headers(&kept.batch())).flatten() {
                chunks.push(plain.to_bytes());
            } else {
                chunks.push(kept.head.clone());
                chunks.extend(kept.shared.as_deref().map(Batch::rest));
            }
        }
        chunks
    }

    /// Like [`Tail::read`], but returns the batches as they are stored, for another broker.
    pub fn batches(&self, range: &LogRange) -> Vec<Batch> {
        self.fitting(range).map(Kept::batch).collect()
    }

    /// Returns whether a range has more batches than fit into it.
    pub fn exceeds(&self, range: &LogRange) -> bool {
        self.fitting(range).last().map_or(range.from, |kept| kept.next) < range.below
    }

    fn fitting(&self, range: &LogRange) -> impl Iterator<Item = &Kept> {
        let first = self.batches.partition_point(|b| b.next <= range.from);
        let below = range.below;
        let most = range.max_bytes;
        let mut forced = range.at_least_one;
        let mut size = 0;

        self.batches.range(first..).take_while(move |kept| {
            size += kept.size();
            let whatever_its_size = std::mem::take(&mut forced);
            kept.next <= below && (size <= most || whatever_its_size)
        })
    }

    /// Drops the batch at `base` if it is the oldest one in the tail.
    pub fn evict(&mut self, base: Offset, space: &mut TailSpace) {
        if let Some(kept) = self.batches.pop_front_if(|kept| kept.base == base) {
            space.drop(&kept);
            self.start = kept.next;
            capacity::shrink(&mut self.batches);
        }
    }

    /// Drops the batches below the log start offset, which can no longer be read.
    pub fn trim(&mut self, start: Offset, space: &mut TailSpace) {
        while let Some(kept) = self.batches.pop_front_if(|kept| kept.next <= start) {
            space.drop(&kept);
            self.start = kept.next;
        }
        capacity::shrink(&mut self.batches);
    }

    /// Drops the batches at or beyond `end`. If the log now ends in a gap, all batches are dropped:
    /// the disk has a batch that fills the gap, and the tail does not.
    pub fn truncate(&mut self, end: Offset, space: &mut TailSpace) {
        while let Some(kept) = self.batches.pop_back_if(|kept| kept.base >= end) {
            space.drop(&kept);
        }
        if self.batches.back().is_none_or(|last| last.next < end) {
            self.clear(end, space);
        }
        capacity::shrink(&mut self.batches);
    }

    /// Drops all batches of a log that ends at `end`.
    pub fn clear(&mut self, end: Offset, space: &mut TailSpace) {
        self.batches.drain(..).for_each(|kept| space.drop(&kept));
        self.start = end;
        capacity::shrink(&mut self.batches);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quipu_protocol::ids::LeaderEpoch;
    use quipu_protocol::ids::TopicId;
    use quipu_protocol::record::build::BatchBuilder;
    use quipu_protocol::time::Timestamp;

    const LOG: LogId = LogId { topic: TopicId([7; 16]), partition: 0 };

    fn batch(at: i64, value: &[u8]) -> Batch {
        let mut b =
            BatchBuilder::plain(Timestamp(1), &[(None, Some(Bytes::copy_from_slice(value)))]);
        b.stamp(Offset(at), LeaderEpoch(3));
        b
    }

    fn range(from: i64, below: i64, max_bytes: usize) -> LogRange {
        LogRange {
            log: LOG,
            from: Offset(from),
            below: Offset(below),
            max_bytes,
            at_least_one: true,
        }
    }

    fn joined(chunks: Vec<Bytes>) -> Vec<u8> {
        chunks.concat()
    }

    #[test]
    fn batches_are_read_back_as_they_were_stamped_whether_copied_or_shared() {
        let mut space = TailSpace::new(1 << 20);
        let mut tail = Tail::new(Offset(0));
        let batches = [batch(0, b"small"), batch(1, &[9; 30_000]), batch(2, b"small again")];
        batches.iter().for_each(|b| tail.push(LOG, b, &mut space));
        let all: Vec<u8> = batches.iter().flat_map(|b| b.to_bytes().to_vec()).collect();
        assert_eq!(joined(tail.read(&range(0, 3, usize::MAX))), all);
        assert_eq!(joined(tail.read(&range(1, 2, usize::MAX))), batches[1].to_bytes());
    }

    #[test]
    fn the_first_batch_is_read_even_when_it_is_larger_than_asked() {
        let mut space = TailSpace::new(1 << 20);
        let mut tail = Tail::new(Offset(0));
        let batches = [batch(0, &[1; 9_000]), batch(1, &[2; 9_000])];
        batches.iter().for_each(|b| tail.push(LOG, b, &mut space));
        assert_eq!(joined(tail.read(&range(0, 2, 10))), batches[0].to_bytes());
        assert!(tail.read(&LogRange { at_least_one: false, ..range(0, 2, 10) }).is_empty());
    }

    #[test]
    fn what_lies_below_the_start_of_its_log_takes_no_memory() {
        let mut space = TailSpace::new(1 << 20);
        let mut tail = Tail::new(Offset(0));
        (0..3).for_each(|at| tail.push(LOG, &batch(at, b"small"), &mut space));

        let one = space.used() / 3;
        tail.trim(Offset(2), &mut space);
        assert_eq!((tail.start(), space.used()), (Offset(2), one));
        tail.trim(Offset(3), &mut space);
        assert_eq!((tail.start(), space.used(), space.overdue()), (Offset(3), 0, None));
    }

    #[test]
    fn the_oldest_batches_of_all_logs_go_first_and_the_memory_stays_bounded() {
        let mut space = TailSpace::new(50_000);
        let mut tail = Tail::new(Offset(0));
        for at in 0..100 {
            tail.push(LOG, &batch(at, &[at as u8; 5_000]), &mut space);
            while let Some((_, base)) = space.overdue() {
                tail.evict(base, &mut space);
            }
            assert!(space.used() <= 50_000);
        }

        assert!(tail.start() > Offset(85));
        assert_eq!(joined(tail.read(&range(99, 100, 1))), batch(99, &[99; 5_000]).to_bytes());
    }

    #[test]
    fn evicted_batches_leave_no_entries_behind() {
        let mut space = TailSpace::new(0);
        let mut tail = Tail::new(Offset(0));
        (0..1_000).for_each(|at| tail.push(LOG, &batch(at, b"x"), &mut space));

        while let Some((_, base)) = space.overdue() {
            tail.evict(base, &mut space);
        }
        assert!(tail.batches.capacity() <= 2 * capacity::SPARE_ENTRIES);
    }

    #[test]
    fn a_batch_counts_with_the_frame_that_it_keeps_in_memory() {
        let mut space = TailSpace::new(50 << 20);
        let mut tail = Tail::new(Offset(0));
        for at in 0..20 {
            space.arrive(Some(8 << 20));
            tail.push(LOG, &batch(at, &[1; 20_000]), &mut space);
            while let Some((_, base)) = space.overdue() {
                tail.evict(base, &mut space);
            }
        }

        assert_eq!(tail.start(), Offset(14), "six frames of 8 MiB fit into 50 MiB");
    }

    #[test]
    fn a_cut_tail_begins_where_the_log_ends() {
        let mut space = TailSpace::new(1 << 20);
        let mut tail = Tail::new(Offset(0));
        (0..4).for_each(|at| tail.push(LOG, &batch(at, b"x"), &mut space));
        tail.truncate(Offset(2), &mut space);
        assert_eq!((tail.start(), tail.read(&range(0, 2, usize::MAX)).len()), (Offset(0), 2));
        tail.truncate(Offset(0), &mut space);
        assert_eq!((tail.start(), space.used()), (Offset(0), 0));
        tail.push(LOG, &batch(0, b"y"), &mut space);
        tail.clear(Offset(1), &mut space);
        assert_eq!((tail.start(), space.used()), (Offset(1), 0));
    }
}
