//! Scans one partition, forwards or backwards.
//!
//! Kafka can only be read forwards, and offsets have gaps. So a backward scan reads a window before
//! its position, and takes it only if one fetch reaches that position. The window grows while that
//! is cheap, and shrinks when it fails.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Instant;

use quipu_admin::records::{Batches, OpenBatch, Position, TransactionState};
use quipu_client::Isolation;
use quipu_protocol::record::{BatchHeader, Record};

use crate::records::search::Search;

/// The most bytes that are fetched from one partition at once.
pub(crate) const MAX_FETCH_BYTES: i32 = 1 << 20;
/// The most bytes that the records of one fetch may take after decompression and decoding.
const UNPACKED_BYTES: usize = 24 << 20;
/// What a record and each of its headers take besides their bytes.
const OVERHEAD_BYTES: usize = 64;
/// The factor by which a window grows at most.
const GROWTH: usize = 8;
/// The number of empty fetches after which a partition is left for the next page.
const EMPTY_FETCHES: usize = 3;
/// How many records are looked at between two looks at the clock.
const RECORDS_PER_CHECK: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    OldestFirst,
    NewestFirst,
}

/// A record with what its batch says about it.
#[derive(Clone)]
pub(crate) struct Stored {
    pub(crate) partition: i32,
    pub(crate) record: Record,
    pub(crate) header: BatchHeader,
    pub(crate) state: TransactionState,
}

/// What all partitions of a scan share.
pub(crate) struct Rules<'a> {
    pub(crate) direction: Direction,
    pub(crate) search: Option<Search<'a>>,
    /// The number of records on a page.
    pub(crate) wanted: usize,
    /// When a fetch that is being looked at is given up. A record with a schema can take long.
    pub(crate) give_up_at: Instant,
}

/// The scan of one partition.
pub(crate) struct PartitionScan {
    pub(crate) partition: i32,
    pub(crate) leader: i32,
    /// The offsets that have not been looked at.
    pub(crate) rest: Range<i64>,
    /// The last stable offset.
    stable: i64,
    /// The number of offsets that the next backward fetch begins before the end of `rest`.
    window: i64,
    max_bytes: i32,
    /// The records that match, in the order of the scan.
    pub(crate) found: VecDeque<Stored>,
    /// How often a fetch has brought batches.
    pub(crate) fetches: usize,
    /// How often the leader has sent nothing although it had room, as it does under a quota.
    empty_fetches: usize,
    /// The bytes that have been unpacked.
    pub(crate) unpacked_bytes: usize,
    /// Why it cannot go on.
    pub(crate) failure: Option<String>,
    /// The batches that were skipped, and why.
    pub(crate) skipped: Vec<String>,
}

/// What one fetch has brought.
struct Stretch {
    /// The offsets of its batches, as far as they were looked at.
    offsets: Option<Range<i64>>,
    bytes: usize,
    matches: VecDeque<Stored>,
    /// Whether older matches were dropped, because a page has no room for them.
    has_overflowed: bool,
    skipped: Vec<String>,
}

impl PartitionScan {
    pub(crate) fn new(partition: i32, leader: i32, rest: Range<i64>, stable: i64) -> PartitionScan {
        PartitionScan {
            partition,
            leader,
            rest,
            stable,
            window: 1,
            max_bytes: MAX_FETCH_BYTES,
            found: VecDeque::new(),
            fetches: 0,
            empty_fetches: 0,
            unpacked_bytes: 0,
            failure: None,
            skipped: Vec::new(),
        }
    }

    /// Sets how much the first fetch asks for.
    pub(crate) fn begin_with(&mut self, window: i64, max_bytes: i32) {
        self.window = window;
        self.max_bytes = max_bytes;
    }

    pub(crate) fn can_go_on(&self) -> bool {
        !self.rest.is_empty() && self.failure.is_none()
    }

    /// Returns the next fetch. Only below the last stable offset do brokers say what was aborted,
    /// so no fetch is used on both sides of it.
    pub(crate) fn next_fetch(&self, direction: Direction) -> (Position, Isolation) {
        let offset = match direction {
            Direction::OldestFirst => self.rest.start,
            Direction::NewestFirst => {
                let floor = if self.rest.end > self.stable { self.stable } else { 0 };
                self.rest.end.saturating_sub(self.window).max(self.rest.start).max(floor)
            }
        };

        let isolation = if offset < self.stable {
            Isolation::ReadCommitted
        } else {
            Isolation::ReadUncommitted
        };
        (Position { partition: self.partition, offset, max_bytes: self.max_bytes }, isolation)
    }

    /// Takes the answer to [`Self::next_fetch`]. `was_first` says whether the partition was the first
    /// of its request: only that one is sure to get a batch if there is one.
    pub(crate) async fn take(&mut self, batches: Batches, was_first: bool, rules: &Rules<'_>) {
        let from = self.next_fetch(rules.direction).0.offset;
        let mut stretch = self.look_at(batches, from, rules).await;

        let read = match stretch.offsets.clone() {
            Some(read) => read,
            None if self.failure.is_some() => return,
            None => {
                self.empty_fetches += usize::from(was_first);
                self.failure = (self.empty_fetches == EMPTY_FETCHES)
                    .then(|| format!("its leader sends nothing at offset {from} now"));
                return self.fetch_more();
            }
        };

        self.fetches += 1;
        match rules.direction {
            Direction::OldestFirst => {
                self.rest.start = read.end.clamp(from, self.rest.end);
                self.found.append(&mut stretch.matches);
                self.skipped.append(&mut stretch.skipped);
                self.fetch_more();
            }
            Direction::NewestFirst => self.take_window(from, read, stretch),
        }
    }

    fn take_window(&mut self, from: i64, read: Range<i64>, stretch: Stretch) {
        let covered = read.end.saturating_sub(read.start).max(1);
        if read.end < self.rest.end {
            self.window = covered.min(self.rest.end - read.end);
            return self.fetch_more();
        }

        let oldest = stretch.matches.front().filter(|_| stretch.has_overflowed);
        self.rest.end = oldest.map_or(from, |oldest| oldest.record.offset.0);
        self.found.extend(stretch.matches.into_iter().rev());
        self.skipped.extend(stretch.skipped);

        let room = (self.max_bytes as usize * 3 / 4 / stretch.bytes.max(1)).clamp(1, GROWTH);
        self.window = covered.max(self.window).saturating_mul(room as i64);
    }

    fn fetch_more(&mut self) {
        self.max_bytes = self.max_bytes.saturating_mul(4).min(MAX_FETCH_BYTES);
    }

    /// Looks at the records from `from` on, until the end of `rest` or a bound.
    async fn look_at(&mut self, batches: Batches, from: i64, rules: &Rules<'_>) -> Stretch {
        let limit_bytes = self.unpacked_bytes + UNPACKED_BYTES;
        let mut stretch = Stretch {
            offsets: None,
            bytes: 0,
            matches: VecDeque::new(),
            has_overflowed: false,
            skipped: Vec::new(),
        };

        for batch in batches {
            let batch = match batch {
                Ok(batch) if batch.header.last_offset().0 < from => continue,
                Ok(batch) => batch,
                Err(why) => {
                    self.failure = Some(why.to_string()).filter(|_| stretch.offsets.is_none());
                    break;
                }
            };

            let start = stretch.offsets.as_ref().map_or(batch.header.base_offset.0, |it| it.start);
            let end = batch.header.next_offset().0;
            stretch.bytes += batch.bytes;

            let reached = self.look_at_batch(batch, from, limit_bytes, &mut stretch, rules).await;
            stretch.offsets = Some(start.min(from)..reached.unwrap_or(end));
            if reached.is_some() || end >= self.rest.end || self.unpacked_bytes > limit_bytes {
                break;
            }
        }

        stretch
    }

    /// Returns the offset at which it has stopped, if that is before the end of the batch.
    async fn look_at_batch(
        &mut self,
        batch: OpenBatch,
        from: i64,
        limit_bytes: usize,
        stretch: &mut Stretch,
        rules: &Rules<'_>,
    ) -> Option<i64> {
        let OpenBatch { header, state, records, .. } = batch;
        let room = rules.wanted.saturating_sub(self.found.len()).max(1);
        let unreadable = |why: &dyn std::fmt::Display| {
            format!("offsets {} to {}: {why}", header.base_offset, header.last_offset())
        };
        let records = records.map_err(|why| stretch.skipped.push(unreadable(&why))).ok()?;

        for (count, record) in records.enumerate() {
            let record = record.map_err(|why| stretch.skipped.push(unreadable(&why))).ok()?;
            let offset = record.offset.0;
            self.unpacked_bytes += unpacked_bytes(&record);
            if offset >= self.rest.end {
                return Some(offset);
            }
            if offset < from {
                continue;
            }

            let is_match = match &rules.search {
                Some(search) => !state.is_marker() && search.matches(&record).await,
                None => true,
            };
            if is_match {
                stretch.matches.push_back(Stored {
                    partition: self.partition,
                    record,
                    header,
                    state,
                });
            }
            if stretch.matches.len() > room {
                stretch.matches.pop_front();
                stretch.has_overflowed = true;
            }

            let is_full =
                rules.direction == Direction::OldestFirst && stretch.matches.len() == room;
            let decoded_bytes = rules.search.as_ref().map_or(0, |it| it.decoded_bytes.take());
            self.unpacked_bytes += decoded_bytes;

            let is_late =
                (count + 1).is_multiple_of(RECORDS_PER_CHECK) && Instant::now() > rules.give_up_at;
            if is_full || is_late || self.unpacked_bytes > limit_bytes {
                return Some(offset.saturating_add(1));
            }
        }

        None
    }
}

fn unpacked_bytes(record: &Record) -> usize {
    let length = |bytes: &Option<bytes::Bytes>| bytes.as_ref().map_or(0, bytes::Bytes::len);
    let headers = record.headers.iter().map(|it| OVERHEAD_BYTES + it.key.len() + length(&it.value));

    OVERHEAD_BYTES + length(&record.key) + length(&record.value) + headers.sum::<usize>()
}
