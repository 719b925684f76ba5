//! The sparse indexes of a segment: from an offset to a position in the file, and from a timestamp
//! to an offset.
//!
//! The formats are Kafka's (`OffsetIndex`, `TimeIndex`). An offset entry has 8 bytes: relative last
//! offset and position. A time entry has 12 bytes: the largest timestamp so far, and the relative
//! last offset of the batch that first reached it. Neither file has a checksum, so the recovery
//! point contains one for each. An index that does not match is rebuilt from the log. The aborted
//! transactions of the segment ([`super::transaction_index`]) are kept with them.

use bytes::Bytes;
use quipu_protocol::ids::Offset;
use quipu_protocol::record::BatchHeader;
use quipu_protocol::record::batch::crc32c;
use quipu_protocol::record::control::AbortedTransaction;
use quipu_protocol::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::segment::transaction_index;

/// The offset index and the time index of one segment, and its aborted transactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Indexes {
    base: Offset,
    offsets: Vec<(u32, u32)>,
    times: Vec<(i64, u32)>,
    aborted: Vec<AbortedTransaction>,
    /// The largest timestamp so far, and the last offset of the first batch with that timestamp.
    peak: Option<(Timestamp, Offset)>,
    /// Bytes appended since the last index entry.
    since: u64,
}

/// The contents of the index files of a segment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct IndexFiles {
    pub(crate) offsets: Bytes,
    pub(crate) times: Bytes,
    /// Empty if no transaction was aborted in the segment. There is no file then.
    pub(crate) aborted: Bytes,
}

/// The lengths and checksums that the index files of a segment must have to be used. The format is
/// older than the file with the aborted transactions, so the checksum of the time index covers
/// both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IndexSum {
    offsets_bytes: u32,
    offsets_crc: u32,
    times_bytes: u32,
    times_crc: u32,
}

/// The position of a batch in a segment file, and the last offset of that batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexEntry {
    pub(crate) last: Offset,
    pub(crate) position: u64,
}

impl Indexes {
    /// Creates the indexes of an empty segment.
    pub(crate) fn new(base: Offset) -> Indexes {
        Indexes {
            base,
            offsets: Vec::new(),
            times: Vec::new(),
            aborted: Vec::new(),
            peak: None,
            since: 0,
        }
    }

    /// Indexes a batch at the end of the segment. A relative offset or position that does not fit
    /// gets no entry, and a search then continues from the last entry. (Kafka would roll the
    /// segment, KAFKA-6264.)
    pub(crate) fn note(&mut self, header: &BatchHeader, position: u64, size: u64, interval: u32) {
        if self.peak.is_none_or(|(largest, _)| header.max_timestamp > largest) {
            self.peak = Some((header.max_timestamp, header.last_offset()));
        }

        let relative =
            u32::try_from(header.last_offset() - self.base).ok().filter(|r| *r <= i32::MAX as u32);
        let position = u32::try_from(position).ok().filter(|p| *p <= i32::MAX as u32);

        if self.since > u64::from(interval)
            && let (Some(relative), Some(position)) = (relative, position)
        {
            self.offsets.push((relative, position));
            self.note_peak();
            self.since = 0;
        }

        self.since = self.since.saturating_add(size);
    }

    /// Adds an aborted transaction, unless it is known already.
    pub(crate) fn note_aborted(&mut self, aborted: AbortedTransaction) {
        if self.aborted.last().is_none_or(|last| last.last_offset < aborted.last_offset) {
            self.aborted.push(aborted);
        }
    }

    /// Returns the aborted transactions that have records from `from` on and below `below`, and
    /// whether those are all: no later segment has more.
    pub(crate) fn aborted(&self, from: Offset, below: Offset) -> (Vec<AbortedTransaction>, bool) {
        let first = self.aborted.partition_point(|aborted| aborted.last_offset < from);
        AbortedTransaction::below(self.aborted[first..].iter(), below)
    }

    /// Returns true if the segment has the marker of an aborted transaction.
    pub(crate) fn has_aborted(&self) -> bool {
        !self.aborted.is_empty()
    }

    /// Adds a time entry for the largest timestamp, unless the last entry has it already. This
    /// happens at every index entry and when the segment is closed, so that the last time entry has
    /// the segment's largest timestamp.
    pub(crate) fn note_peak(&mut self) {
        let Some((largest, at)) = self.peak else { return };
        let Ok(relative) = u32::try_from(at - self.base) else { return };
        if relative <= i32::MAX as u32 && self.times.last().is_none_or(|(t, _)| largest.0 > *t) {
            self.times.push((largest.0, relative));
        }
    }

    /// Returns the last indexed position at or before the batch with this offset, or `None` for the
    /// start of the segment.
    pub(crate) fn place(&self, offset: Offset) -> Option<IndexEntry> {
        let n = self
            .offsets
            .partition_point(|(relative, _)| self.base + i64::from(*relative) <= offset);
        let (relative, position) = *self.offsets.get(n.checked_sub(1)?)?;
        Some(IndexEntry { last: self.base + i64::from(relative), position: u64::from(position) })
    }

    /// Returns an offset up to which every record is older than `time`, or `None` if the index has
    /// no such entry.
    pub(crate) fn older_than(&self, time: Timestamp) -> Option<Offset> {
        let n = self.times.partition_point(|(t, _)| *t < time.0);
        let (_, relative) = *self.times.get(n.checked_sub(1)?)?;
        Some(self.base + i64::from(relative))
    }

    /// Returns the last time entry below the offset `below`. No batch up to that entry has a larger
    /// timestamp.
    pub(crate) fn peak_below(&self, below: Offset) -> Option<(Timestamp, Offset)> {
        let entries = self
            .times
            .iter()
            .map(|(t, relative)| (Timestamp(*t), self.base + i64::from(*relative)));
        entries.chain(self.peak).rfind(|(_, at)| *at < below)
    }

    /// Removes the entries at and beyond the offset `to`. The caller must then index the batches
    /// from the returned position on (or from the start of the segment) again with
    /// [`Indexes::renote`].
    pub(crate) fn truncate(&mut self, to: Offset) -> Option<IndexEntry> {
        self.offsets.retain(|(relative, _)| self.base + i64::from(*relative) < to);
        self.times.retain(|(_, relative)| self.base + i64::from(*relative) < to);
        self.aborted.retain(|aborted| aborted.last_offset < to);
        self.restart();

        self.place(Offset(i64::MAX))
    }

    /// Indexes a batch again. The last entry may already be about this batch.
    pub(crate) fn renote(&mut self, header: &BatchHeader, position: u64, size: u64, interval: u32) {
        let known = self.offsets.last().is_some_and(|(_, at)| u64::from(*at) == position);
        if known { self.since = size } else { self.note(header, position, size, interval) }
    }

    fn restart(&mut self) {
        self.peak = self
            .times
            .last()
            .map(|(t, relative)| (Timestamp(*t), self.base + i64::from(*relative)));
        self.since = 0;
    }

    /// Returns the contents of the index files.
    pub(crate) fn encode(&self) -> IndexFiles {
        let offsets = self.offsets.iter().flat_map(|(r, p)| {
            let entry = (u64::from(*r) << 32) | u64::from(*p);
            entry.to_be_bytes()
        });
        let times = self.times.iter().flat_map(|(t, r)| {
            let mut entry = [0; 12];
            entry[..8].copy_from_slice(&t.to_be_bytes());
            entry[8..].copy_from_slice(&r.to_be_bytes());
            entry
        });

        IndexFiles {
            offsets: offsets.collect(),
            times: times.collect(),
            aborted: transaction_index::encode(&self.aborted),
        }
    }

    /// Decodes the files, or returns `None` if they do not match `sum`.
    pub(crate) fn decode(base: Offset, files: &IndexFiles, sum: &IndexSum) -> Option<Indexes> {
        if IndexSum::of(files) != *sum {
            return None;
        }

        let word = |b: &[u8]| u32::from_be_bytes([b[0], b[1], b[2], b[3]]);
        let long = |b: &[u8]| (i64::from(word(b)) << 32) | i64::from(word(&b[4..]));
        let mut indexes = Indexes::new(base);
        indexes.offsets = files.offsets.chunks_exact(8).map(|e| (word(e), word(&e[4..]))).collect();
        indexes.times = files.times.chunks_exact(12).map(|e| (long(e), word(&e[8..]))).collect();
        indexes.aborted = transaction_index::decode(&files.aborted);
        indexes.restart();
        Some(indexes)
    }

    /// Returns the approximate memory use in bytes.
    pub(crate) fn bytes(&self) -> usize {
        let aborted = self.aborted.len() * size_of::<AbortedTransaction>();
        size_of::<Indexes>() + self.offsets.len() * 8 + self.times.len() * 16 + aborted
    }
}

impl IndexSum {
    /// Computes the lengths and checksums of the files.
    pub(crate) fn of(files: &IndexFiles) -> IndexSum {
        let IndexFiles { offsets, times, aborted } = files;
        let times_crc = if aborted.is_empty() {
            crc32c(times)
        } else {
            crc32c(&[&times[..], aborted].concat())
        };

        IndexSum {
            offsets_bytes: offsets.len() as u32,
            offsets_crc: crc32c(offsets),
            times_bytes: times.len() as u32,
            times_crc,
        }
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::{LeaderEpoch, ProducerId};

    use super::*;

    fn header(base: i64, records: i32, time: i64) -> BatchHeader {
        BatchHeader {
            base_offset: Offset(base),
            leader_epoch: LeaderEpoch(0),
            crc: 0,
            attributes: 0,
            last_offset_delta: records - 1,
            base_timestamp: Timestamp(time),
            max_timestamp: Timestamp(time),
            producer_id: ProducerId(-1),
            producer_epoch: -1,
            base_sequence: -1,
            count: records,
        }
    }

    fn filled() -> Indexes {
        let mut indexes = Indexes::new(Offset(100));
        for i in 0..50 {
            let time = if i % 3 == 0 { 1000 + i } else { 500 };
            indexes.note(&header(100 + i * 2, 2, time), i as u64 * 100, 100, 250);
        }
        indexes
    }

    #[test]
    fn a_place_is_never_beyond_what_is_looked_for_and_never_far_before_it() {
        let indexes = filled();
        for offset in 100..200 {
            let at = indexes.place(Offset(offset)).map_or(0, |p| p.position as i64);
            let wanted = (offset - 100) / 2 * 100;
            assert!(at <= wanted && wanted - at <= 500, "{offset}: {at} {wanted}");
        }
    }

    #[test]
    fn index_files_read_back_and_flipped_bit_is_found() {
        let mut indexes = filled();
        indexes.note_peak();
        let first_offset = Offset(103);
        let last_offset = Offset(120);
        indexes.note_aborted(AbortedTransaction {
            producer_id: ProducerId(7),
            first_offset,
            last_offset,
            last_stable_offset: Offset(110),
        });

        let files = indexes.encode();
        let sum = IndexSum::of(&files);
        let back = Indexes::decode(Offset(100), &files, &sum).expect("as written");
        assert_eq!((back.offsets, back.times), (indexes.offsets.clone(), indexes.times.clone()));
        assert_eq!(back.aborted, indexes.aborted);

        let flipped = |file: &Bytes| {
            let mut bad = file.to_vec();
            bad[3] ^= 1;
            Bytes::from(bad)
        };

        let bad = [
            IndexFiles { offsets: flipped(&files.offsets), ..files.clone() },
            IndexFiles { times: flipped(&files.times), ..files.clone() },
            IndexFiles { aborted: flipped(&files.aborted), ..files.clone() },
            IndexFiles { aborted: Bytes::new(), ..files.clone() },
        ];

        assert!(bad.iter().all(|files| Indexes::decode(Offset(100), files, &sum).is_none()));
    }

    #[test]
    fn the_peak_names_the_first_batch_that_reached_it() {
        let mut indexes = Indexes::new(Offset(0));
        for (i, time) in [5, 9, 9, 3].into_iter().enumerate() {
            indexes.note(&header(i as i64, 1, time), i as u64 * 100, 100, 50);
        }
        assert_eq!(indexes.peak_below(Offset(4)), Some((Timestamp(9), Offset(1))));
        assert_eq!(indexes.older_than(Timestamp(9)), None, "the first batch got no entry");
        assert_eq!(indexes.older_than(Timestamp(10)), Some(Offset(1)));
    }

    #[test]
    fn offsets_that_do_not_fit_get_no_entry() {
        let mut indexes = Indexes::new(Offset(0));
        indexes.note(&header(0, 1, 1), 0, 100, 10);
        indexes.note(&header(i64::from(i32::MAX) + 5, 1, 2), 100, 100, 10);
        assert_eq!(indexes.place(Offset(i64::MAX)), None);
    }

    #[test]
    fn a_cut_and_the_same_batches_again_give_the_same_indexes() {
        let whole = filled();
        let mut truncated = filled();
        let from = truncated.truncate(Offset(160)).expect("an entry").position;

        for i in 0..50 {
            let at = i as u64 * 100;
            let time = if i % 3 == 0 { 1000 + i } else { 500 };
            if at >= from {
                truncated.renote(&header(100 + i * 2, 2, time), at, 100, 250);
            }
        }

        assert_eq!(truncated, whole);
    }
}
