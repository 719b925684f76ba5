//! The state of idempotent producers in a partition: the last batches of each, to detect duplicates
//! and gaps, and their transactions.
//!
//! Follows Kafka's `ProducerStateEntry` and `ProducerAppendInfo`: a partition remembers five
//! batches per producer and compares epoch, first sequence and last sequence. Unlike in Kafka, all
//! five batches survive a restart. Batches that are not committed yet are kept in addition to the
//! five, so that truncating the log to any committed offset restores the exact state.

pub mod transactions;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use crate::capacity;
use crate::ids::{Offset, ProducerId};
use crate::producer_state::transactions::{Began, Ended, MarkerCheck, Transactions, check_marker};
use crate::record::BatchHeader;
use crate::record::control::Marker;
use crate::time::Timestamp;

/// The number of batches remembered per producer (Kafka: `NUM_BATCHES_TO_RETAIN`). A client has at
/// most five in flight.
pub const BATCHES_KEPT: usize = 5;

/// The producers of one partition. Except for expiry, this state depends only on the contents of
/// the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProducerTable {
    producers: BTreeMap<ProducerId, Producer>,
    /// Stored behind the producers, because the format is older than transactions.
    #[serde(skip)]
    transactions: Transactions,
}

/// The state of one producer in a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Producer {
    batches: VecDeque<PastBatch>,
    /// The time of its last append, for expiry.
    touched: Timestamp,
}

/// A batch in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastBatch {
    /// The producer's epoch.
    pub epoch: i16,
    /// Sequence of its first record.
    pub first_sequence: i32,
    /// Sequence of its last record.
    pub last_sequence: i32,
    /// Offset of its first record.
    pub base_offset: Offset,
    /// Offset of its last record.
    pub last_offset: Offset,
    /// The largest timestamp of the batch.
    pub timestamp: Timestamp,
}

/// The newest state of a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Newest {
    /// The newest epoch of a batch or a marker.
    pub epoch: i16,
    /// The last sequence number in that epoch. `None` if it has only a marker so far.
    pub last_sequence: Option<i32>,
    /// The time of the newest batch or marker.
    pub timestamp: Timestamp,
}

/// The result of checking a batch of an idempotent producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// The batch has the next sequence: append it.
    Next,
    /// The producer is unknown and the batch is not its first. Append it (KIP-360) only if the
    /// partition can have forgotten the producer, and has refused no earlier batch of it.
    Midway,
    /// The batch is already in the log: answer with its offsets.
    Duplicate(PastBatch),
    /// Records before this batch are missing, or the batch is an old one that is no longer
    /// remembered (OUT_OF_ORDER_SEQUENCE_NUMBER).
    OutOfOrder {
        /// The next sequence that the partition accepts.
        expected: i32,
    },
    /// The producer has already written with a newer epoch, so this epoch is fenced
    /// (INVALID_PRODUCER_EPOCH).
    Fenced {
        /// The newest epoch.
        current: i16,
    },
}

impl ProducerTable {
    /// Checks a batch before it is appended (Kafka: `ProducerAppendInfo.checkSequence`). An unknown
    /// producer may start at any sequence (KIP-360). A new epoch starts at sequence 0.
    pub fn check(&self, batch: &BatchHeader) -> Admission {
        if let Some(admission) = self.check_after_marker(batch) {
            return admission;
        }
        let Some(last) =
            self.producers.get(&batch.producer_id).and_then(|p| p.batches.back().copied())
        else {
            return if batch.base_sequence == 0 { Admission::Next } else { Admission::Midway };
        };
        if batch.producer_epoch < last.epoch {
            return Admission::Fenced { current: last.epoch };
        }

        if batch.producer_epoch > last.epoch {
            let starts = batch.base_sequence == 0;
            return if starts { Admission::Next } else { Admission::OutOfOrder { expected: 0 } };
        }
        if let Some(past) = self.duplicate_of(batch) {
            return Admission::Duplicate(past);
        }

        let expected = next_sequence(last.last_sequence);
        if batch.base_sequence == expected {
            Admission::Next
        } else {
            Admission::OutOfOrder { expected }
        }
    }

    /// Checks a batch against the newest marker of its producer, if no batch of that epoch has
    /// followed yet: the marker has fenced all older epochs, and its own begins at sequence 0.
    fn check_after_marker(&self, batch: &BatchHeader) -> Option<Admission> {
        let marked = self.transactions.last_marker_of(batch.producer_id)?.producer_epoch;
        if self.newest_batch(batch.producer_id).is_some_and(|newest| newest.epoch >= marked) {
            return None;
        }

        Some(match batch.base_sequence {
            _ if batch.producer_epoch < marked => Admission::Fenced { current: marked },
            0 => Admission::Next,
            _ => Admission::OutOfOrder { expected: 0 },
        })
    }

    /// Returns the newest epoch in which a producer has written a batch.
    pub fn newest_epoch(&self, id: ProducerId) -> Option<i16> {
        self.newest_batch(id).map(|newest| newest.epoch)
    }

    /// Returns the newest batch of a producer.
    pub fn newest_batch(&self, id: ProducerId) -> Option<&PastBatch> {
        self.producers.get(&id)?.batches.back()
    }

    /// Checks a marker before it is appended. `raises_epoch` says that the coordinator raises the
    /// producer's epoch with each marker (`transaction.version` 2 and above, KIP-890).
    pub fn check_marker(&self, marker: &Marker, raises_epoch: bool) -> MarkerCheck {
        let batch = self.newest_batch(marker.producer_id).map(|newest| newest.epoch);
        let last =
            self.transactions.last_marker_of(marker.producer_id).map(|last| last.producer_epoch);
        check_marker(&self.transactions, batch.max(last), marker, raises_epoch)
    }

    fn duplicate_of(&self, batch: &BatchHeader) -> Option<PastBatch> {
        let kept = &self.producers.get(&batch.producer_id)?.batches;
        kept.iter().rev().take(BATCHES_KEPT).copied().find(|past| {
            past.epoch == batch.producer_epoch
                && past.first_sequence == batch.base_sequence
                && past.last_sequence == last_sequence(batch)
        })
    }

    /// Remembers a batch that was appended and already has its offset. `at` is the time of the
    /// append. Batches without a producer id and control batches are ignored: for markers, see
    /// [`ProducerTable::end_transaction`].
    ///
    /// A transactional batch begins a transaction, unless it has no record: compaction has left it
    /// for its sequence numbers, and its transaction has ended long ago.
    pub fn append(&mut self, batch: &BatchHeader, at: Timestamp) {
        if !batch.has_producer() || batch.is_control() {
            return;
        }

        let past = PastBatch {
            epoch: batch.producer_epoch,
            first_sequence: batch.base_sequence,
            last_sequence: last_sequence(batch),
            base_offset: batch.base_offset,
            last_offset: batch.last_offset(),
            timestamp: batch.max_timestamp,
        };

        let producer = self
            .producers
            .entry(batch.producer_id)
            .or_insert_with(|| Producer { batches: VecDeque::new(), touched: at });

        if let Some(last) = producer.batches.back() {
            assert!(last.last_offset < past.base_offset, "producer batches in offset order");
        }

        producer.batches.push_back(past);
        producer.touched = producer.touched.max(at);
        if batch.is_transactional() && batch.count > 0 {
            let began = Began { first_offset: batch.base_offset, at };
            self.transactions.continue_or_begin(batch.producer_id, began);
        }
    }

    /// Notes that a producer may have been active until this time.
    pub fn touch(&mut self, id: ProducerId, at: Timestamp) {
        if let Some(producer) = self.producers.get_mut(&id) {
            producer.touched = producer.touched.max(at);
        }
    }

    /// Notes a marker that was appended at `offset`. It ends the open transaction of its producer,
    /// if there is one.
    pub fn end_transaction(&mut self, marker: &Marker, offset: Offset, at: Timestamp) {
        let Marker { producer_id, producer_epoch, coordinator_epoch, .. } = *marker;
        self.transactions.end(producer_id, Ended { offset, producer_epoch, coordinator_epoch, at });
        self.touch(producer_id, at);
    }

    /// Returns the transactions.
    pub fn transactions(&self) -> &Transactions {
        &self.transactions
    }

    /// Returns the table with these transactions, which are stored behind it.
    pub fn with_transactions(self, transactions: Transactions) -> ProducerTable {
        ProducerTable { transactions, ..self }
    }

    /// Returns the batches that end at `from` or later, each with its producer.
    pub fn beyond(&self, from: Offset) -> impl Iterator<Item = (ProducerId, &PastBatch)> {
        self.producers.iter().flat_map(move |(id, producer)| {
            let newest_first = producer.batches.iter().rev();
            newest_first
                .take_while(move |batch| batch.last_offset >= from)
                .map(|batch| (*id, batch))
        })
    }

    /// Forgets batches of a producer that no truncation can need any more. The log is never
    /// truncated below `fixed`, so the last five batches below it are enough.
    pub fn settle(&mut self, id: ProducerId, fixed: Offset) {
        if let Some(producer) = self.producers.get_mut(&id) {
            producer.settle(fixed);
        }
        self.transactions.settle(id, fixed);
    }

    /// Forgets all batches that end at `to` or later, as the log is truncated. A batch that
    /// contains `to` is forgotten as well: a log is truncated inside a batch only if a disk has
    /// lost data, and then the disk refuses the truncation and the log goes offline.
    pub fn truncate(&mut self, to: Offset) {
        self.producers.retain(|_, producer| {
            producer.batches.retain(|b| b.last_offset < to);
            !producer.batches.is_empty()
        });
        self.transactions.truncate(to);
    }

    /// Returns the sequences below an offset, for a replica whose log begins there. It has at most
    /// `most` producers: those that were active last.
    pub fn below(&self, offset: Offset, most: usize) -> ProducerTable {
        let has_batch = |producer: &Producer| {
            producer.batches.front().is_some_and(|batch| batch.last_offset < offset)
        };
        let mut newest: Vec<_> = self.producers.iter().filter(|(_, it)| has_batch(it)).collect();
        newest.sort_by_key(|(_, producer)| std::cmp::Reverse(producer.touched));

        let producers = newest.into_iter().take(most).map(|(id, it)| (*id, it.clone())).collect();
        let mut table = ProducerTable { producers, transactions: Transactions::default() };
        table.truncate(offset);
        table
    }

    /// Forgets producers whose last append was before `before` (`producer.id.expiration.ms`),
    /// except those with an open transaction. Returns how many were forgotten.
    pub fn expire(&mut self, before: Timestamp) -> usize {
        let had = self.producers.len();
        let Self { producers, transactions } = self;
        producers.retain(|id, p| p.touched >= before || transactions.open_of(*id).is_some());
        transactions.expire(before);
        had - self.producers.len()
    }

    /// Returns the greatest id among the producers whose last append was before this time.
    pub fn last_idle(&self, before: Timestamp) -> Option<ProducerId> {
        self.producers.iter().rev().find(|(_, it)| it.touched < before).map(|(id, _)| *id)
    }

    /// Returns the number of producers.
    pub fn len(&self) -> usize {
        self.producers.len()
    }

    /// Returns true if there are no producers.
    pub fn is_empty(&self) -> bool {
        self.producers.is_empty() && self.transactions.is_empty()
    }

    /// Returns all remembered batches of each producer, oldest first. Tests compare them with the
    /// log.
    pub fn batches(
        &self,
    ) -> impl Iterator<Item = (ProducerId, impl DoubleEndedIterator<Item = &PastBatch>)> {
        self.producers.iter().map(|(id, p)| (*id, p.batches.iter()))
    }

    /// Returns the newest state of each producer, in order of their ids (DescribeProducers).
    pub fn newest(&self) -> impl Iterator<Item = (ProducerId, Newest)> + '_ {
        let ids: BTreeSet<ProducerId> =
            self.producers.keys().copied().chain(self.transactions.ids()).collect();
        ids.into_iter().map(|id| (id, self.newest_of(id)))
    }

    fn newest_of(&self, id: ProducerId) -> Newest {
        let batch = self.newest_batch(id);
        let marker = self.transactions.last_marker_of(id);
        let marked = marker.map_or(-1, |marker| marker.producer_epoch);
        let written = batch.filter(|batch| batch.epoch >= marked);
        let after =
            |batch: &&PastBatch| marker.is_none_or(|marker| marker.offset < batch.base_offset);
        let timestamp =
            batch.filter(after).map(|batch| batch.timestamp).or(marker.map(|marker| marker.at));

        Newest {
            epoch: written.map_or(marked, |batch| batch.epoch),
            last_sequence: written.map(|batch| batch.last_sequence),
            timestamp: timestamp.expect("a known producer has a batch or a marker"),
        }
    }
}

impl Producer {
    /// Keeps every batch that a truncation to `fixed` or later can need: the five newest below
    /// `fixed`, and all above.
    fn settle(&mut self, fixed: Offset) {
        let fixed = self.batches.partition_point(|batch| batch.last_offset < fixed);

        self.batches.drain(..fixed.saturating_sub(BATCHES_KEPT));
        capacity::shrink(&mut self.batches);
    }
}

/// Returns the sequence of the last record of a batch. Sequences wrap from 2^31-1 to 0.
pub fn last_sequence(batch: &BatchHeader) -> i32 {
    advance(batch.base_sequence, batch.last_offset_delta)
}

fn next_sequence(sequence: i32) -> i32 {
    advance(sequence, 1)
}

/// Returns how far `to` is ahead of `from`, or `None` if it is behind. Sequences wrap: half of all
/// values are ahead of `from`, the other half behind.
pub fn distance(from: i32, to: i32) -> Option<i32> {
    let ahead = to.wrapping_sub(from) & i32::MAX;
    (ahead <= i32::MAX / 2).then_some(ahead)
}

fn advance(sequence: i32, by: i32) -> i32 {
    ((i64::from(sequence) + i64::from(by)) % (i64::from(i32::MAX) + 1)) as i32
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::LeaderEpoch;

    fn batch(epoch: i16, sequence: i32, count: i32, at: i64) -> BatchHeader {
        BatchHeader {
            base_offset: Offset(at),
            leader_epoch: LeaderEpoch(0),
            crc: 0,
            attributes: 0,
            last_offset_delta: count - 1,
            base_timestamp: Timestamp(1),
            max_timestamp: Timestamp(1),
            producer_id: ProducerId(7),
            producer_epoch: epoch,
            base_sequence: sequence,
            count,
        }
    }

    fn table(batches: &[(i16, i32, i32, i64)]) -> ProducerTable {
        let mut t = ProducerTable::default();
        for (epoch, sequence, count, at) in batches {
            let b = batch(*epoch, *sequence, *count, *at);
            assert_eq!(t.check(&b), Admission::Next);
            t.append(&b, Timestamp(1));
        }
        t
    }

    #[test]
    fn a_duplicate_of_the_last_five_is_answered_with_its_first_offset() {
        let t = table(&[(0, 0, 2, 0), (0, 2, 1, 2), (0, 3, 1, 3), (0, 4, 1, 4), (0, 5, 1, 5)]);
        let Admission::Duplicate(past) = t.check(&batch(0, 0, 2, 0)) else {
            panic!("not seen as a duplicate")
        };

        assert_eq!((past.base_offset, past.last_offset), (Offset(0), Offset(1)));
        let more = table(&[
            (0, 0, 2, 0),
            (0, 2, 1, 2),
            (0, 3, 1, 3),
            (0, 4, 1, 4),
            (0, 5, 1, 5),
            (0, 6, 1, 6),
        ]);

        assert_eq!(more.check(&batch(0, 0, 2, 0)), Admission::OutOfOrder { expected: 7 });
    }

    #[test]
    fn sequences_wrap_at_the_largest_int() {
        let mut t = ProducerTable::default();
        t.append(&batch(0, i32::MAX - 1, 2, 0), Timestamp(1));
        assert_eq!(t.check(&batch(0, 0, 1, 2)), Admission::Next);
        t.append(&batch(0, 0, 1, 2), Timestamp(1));
        let mut across = ProducerTable::default();
        across.append(&batch(0, i32::MAX, 3, 0), Timestamp(1));
        assert_eq!(across.check(&batch(0, 2, 1, 3)), Admission::Next);
    }

    #[test]
    fn an_older_epoch_is_fenced_and_a_newer_one_starts_at_zero() {
        let t = table(&[(3, 0, 1, 0)]);
        assert_eq!(t.check(&batch(2, 1, 1, 1)), Admission::Fenced { current: 3 });
        assert_eq!(t.check(&batch(4, 1, 1, 1)), Admission::OutOfOrder { expected: 0 });
        assert_eq!(t.check(&batch(4, 0, 1, 1)), Admission::Next);
    }

    #[test]
    fn a_log_that_is_cut_inside_a_batch_goes_on_without_that_batch() {
        let mut t = table(&[(0, 0, 1, 0), (0, 1, 3, 1)]);
        t.truncate(Offset(2));
        assert_eq!(t, table(&[(0, 0, 1, 0)]));
        t.append(&batch(0, 1, 1, 2), Timestamp(1));
    }

    #[test]
    fn settled_batches_leave_no_room_behind() {
        let mut table = table(&Vec::from_iter((0..1_000).map(|at| (0, at, 1, i64::from(at)))));
        table.settle(ProducerId(7), Offset(1_000));

        let kept = &table.producers[&ProducerId(7)].batches;
        assert_eq!(kept.len(), BATCHES_KEPT);
        assert!(kept.capacity() <= 2 * capacity::SPARE_ENTRIES);
    }

    #[test]
    fn a_truncation_to_a_durable_offset_restores_the_state_exactly() {
        let mut t = ProducerTable::default();
        for i in 0..6 {
            t.append(&batch(0, i, 1, i64::from(i)), Timestamp(1));
        }

        t.settle(ProducerId(7), Offset(6));
        let durable = t.clone();
        for i in 6..20 {
            t.append(&batch(0, i, 1, i64::from(i)), Timestamp(1));
            t.settle(ProducerId(7), Offset(6));
        }

        t.truncate(Offset(6));
        assert_eq!(t, durable);
    }
}
