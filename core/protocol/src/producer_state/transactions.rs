//! The transactions of a partition's producers: which are open, and what the last markers said.
//!
//! Follows Kafka's `ProducerStateEntry` and `ProducerAppendInfo.appendEndTxnMarker`. As with
//! batches, everything that a truncation may undo is kept beside the newest state.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use crate::capacity;
use crate::ids::{Offset, ProducerId};
use crate::record::control::Marker;
use crate::time::Timestamp;

/// The transactions of all producers of one partition. It depends only on the contents of the log,
/// except for expiry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transactions {
    /// The newest transaction of each producer is last. Only that one can be open.
    producers: BTreeMap<ProducerId, VecDeque<Transaction>>,
}

/// A transaction in a partition, or a marker that found none to end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Transaction {
    /// `None` for a marker without a transaction.
    began: Option<Began>,
    ended: Option<Ended>,
}

/// The beginning of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Began {
    /// The offset of its first record in the partition.
    pub first_offset: Offset,
    /// The time at which that record was appended. After a restart, it is the timestamp of the
    /// record.
    pub at: Timestamp,
}

/// The marker at the end of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ended {
    /// The offset of the marker.
    pub offset: Offset,
    /// The epoch of the producer in the marker.
    pub producer_epoch: i16,
    /// The epoch of the coordinator that has sent the marker.
    pub coordinator_epoch: i32,
    /// The time at which the marker was appended.
    pub at: Timestamp,
}

impl Transaction {
    fn first_offset(&self) -> Offset {
        let marker = self.ended.map(|ended| ended.offset);
        self.began.map(|began| began.first_offset).or(marker).expect("a transaction begins or ends")
    }
}

impl Transactions {
    /// Notes a transactional batch. It begins a transaction, unless the producer has one already.
    pub(super) fn continue_or_begin(&mut self, id: ProducerId, began: Began) {
        if self.open_of(id).is_none() {
            let transaction = Transaction { began: Some(began), ended: None };
            self.producers.entry(id).or_default().push_back(transaction);
        }
    }

    pub(super) fn end(&mut self, id: ProducerId, ended: Ended) {
        let transactions = self.producers.entry(id).or_default();
        match transactions.back_mut().filter(|last| last.ended.is_none()) {
            Some(open) => open.ended = Some(ended),
            None => transactions.push_back(Transaction { began: None, ended: Some(ended) }),
        }
    }

    /// Forgets the transactions of a producer that no truncation can need any more. The log is
    /// never truncated below `fixed`, so the newest marker below it is enough.
    pub(super) fn settle(&mut self, id: ProducerId, fixed: Offset) {
        if let Some(transactions) = self.producers.get_mut(&id) {
            let is_fixed = |t: &&Transaction| t.ended.is_some_and(|ended| ended.offset < fixed);
            let settled = transactions.iter().take_while(is_fixed).count();
            transactions.drain(..settled.saturating_sub(1));
            capacity::shrink(transactions);
        }
    }

    /// Restores the state at the offset `to`: later transactions are forgotten, and those with a
    /// later marker are open.
    pub(super) fn truncate(&mut self, to: Offset) {
        self.producers.retain(|_, transactions| {
            while transactions.pop_back_if(|last| last.first_offset() >= to).is_some() {}
            if let Some(last) = transactions.back_mut() {
                last.ended = last.ended.filter(|ended| ended.offset < to);
            }
            !transactions.is_empty()
        });
    }

    /// Forgets producers without an open transaction whose last marker came before `before`.
    pub(super) fn expire(&mut self, before: Timestamp) {
        self.producers.retain(|_, transactions| {
            transactions.back().and_then(|last| last.ended).is_none_or(|ended| ended.at >= before)
        });
    }

    /// Returns the open transaction of a producer.
    pub fn open_of(&self, id: ProducerId) -> Option<Began> {
        self.producers.get(&id)?.back().filter(|last| last.ended.is_none())?.began
    }

    /// Returns the newest marker of a producer.
    pub fn last_marker_of(&self, id: ProducerId) -> Option<Ended> {
        self.producers.get(&id)?.iter().rev().find_map(|transaction| transaction.ended)
    }

    /// Returns the offsets of all known markers.
    pub fn markers(&self) -> impl Iterator<Item = Offset> + '_ {
        self.producers.values().flatten().filter_map(|transaction| Some(transaction.ended?.offset))
    }

    /// Returns the producers that have begun or ended a transaction.
    pub(super) fn ids(&self) -> impl Iterator<Item = ProducerId> + '_ {
        self.producers.keys().copied()
    }

    /// Returns the open transactions, in order of their producers.
    pub fn open(&self) -> impl Iterator<Item = (ProducerId, Began)> + '_ {
        self.producers.keys().filter_map(|id| Some((*id, self.open_of(*id)?)))
    }

    /// Returns every known transaction: its first offset and, if it has ended, the offset of its
    /// marker.
    pub fn spans(&self) -> impl Iterator<Item = (Offset, Option<Offset>)> + '_ {
        let all = self.producers.values().flatten();
        all.filter_map(|t| Some((t.began?.first_offset, t.ended.map(|ended| ended.offset))))
    }

    /// Returns true if no producer has ever written in a transaction here.
    pub fn is_empty(&self) -> bool {
        self.producers.is_empty()
    }
}

/// The result of checking a marker before it is appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkerCheck {
    /// Append the marker.
    Next,
    /// The marker is in the log already: answer without an error, and append nothing.
    Repeated,
    /// The producer has a newer epoch, or the marker belongs to an earlier transaction
    /// (INVALID_PRODUCER_EPOCH).
    Fenced {
        /// The newest epoch of the producer.
        current: i16,
    },
    /// A newer coordinator has sent a marker for this producer (TRANSACTION_COORDINATOR_FENCED).
    CoordinatorFenced {
        /// The epoch of that coordinator.
        current: i32,
    },
}

/// Checks a marker (Kafka: `ProducerAppendInfo.checkProducerEpoch` and `checkCoordinatorEpoch`).
/// `newest` is the newest epoch of the producer. With `raises_epoch`, the coordinator raises the
/// producer's epoch with each marker (KIP-890, `transaction.version` 2), so a marker of the current
/// epoch ends nothing that is open now (KIP-1228).
pub(super) fn check_marker(
    transactions: &Transactions,
    newest: Option<i16>,
    marker: &Marker,
    raises_epoch: bool,
) -> MarkerCheck {
    let last = transactions.last_marker_of(marker.producer_id);
    if let Some(last) = last.filter(|last| marker.coordinator_epoch < last.coordinator_epoch) {
        return MarkerCheck::CoordinatorFenced { current: last.coordinator_epoch };
    }
    let Some(current) = newest else { return MarkerCheck::Next };

    let is_open = transactions.open_of(marker.producer_id).is_some();
    match marker.producer_epoch.cmp(&current) {
        std::cmp::Ordering::Less => MarkerCheck::Fenced { current },
        std::cmp::Ordering::Equal if raises_epoch && is_open => MarkerCheck::Fenced { current },
        std::cmp::Ordering::Equal if raises_epoch => MarkerCheck::Repeated,
        _ => MarkerCheck::Next,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::producer_state::{Admission, Newest, ProducerTable};
    use crate::record::control::Outcome;
    use crate::record::{BatchBuilder, BatchHeader};

    const ID: ProducerId = ProducerId(7);

    fn batch(at: i64, epoch: i16, sequence: i32) -> BatchHeader {
        let mut builder = BatchBuilder::new().producer(ID, epoch, sequence).transactional();
        builder.push(Timestamp(1), None, Some(b"v"));
        BatchHeader { base_offset: Offset(at), ..*builder.build().header() }
    }

    fn marker(producer_epoch: i16, coordinator_epoch: i32) -> Marker {
        Marker {
            producer_id: ID,
            producer_epoch,
            coordinator_epoch,
            outcome: Outcome::Abort,
            ends: None,
        }
    }

    /// Returns the state after one batch of epoch 3 and, if `ended_by` is set, a marker of that
    /// epoch.
    fn table(ended_by: Option<i16>) -> ProducerTable {
        let mut table = ProducerTable::default();
        table.append(&batch(0, 3, 0), Timestamp(1));
        if let Some(epoch) = ended_by {
            table.end_transaction(&marker(epoch, 5), Offset(1), Timestamp(2));
        }
        table
    }

    fn first_open(table: &ProducerTable) -> Option<i64> {
        table.transactions().open_of(ID).map(|began| began.first_offset.0)
    }

    #[test]
    fn transaction_is_open_from_its_first_batch_to_its_marker() {
        let mut table = table(None);
        table.append(&batch(1, 3, 1), Timestamp(1));
        assert_eq!(first_open(&table), Some(0));
        table.end_transaction(&marker(3, 5), Offset(2), Timestamp(2));
        assert_eq!(first_open(&table), None);
        table.append(&batch(3, 3, 2), Timestamp(3));
        assert_eq!(first_open(&table), Some(3));
    }

    #[test]
    fn marker_with_newer_epoch_fences_older_ones_and_restarts_sequences() {
        let table = table(Some(4));
        assert_eq!(table.check(&batch(2, 3, 1)), Admission::Fenced { current: 4 });
        assert_eq!(table.check(&batch(2, 4, 1)), Admission::OutOfOrder { expected: 0 });
        assert_eq!(table.check(&batch(2, 4, 0)), Admission::Next);
    }

    #[test]
    fn sequences_continue_after_marker_of_same_epoch() {
        let table = table(Some(3));
        assert_eq!(table.check(&batch(2, 3, 1)), Admission::Next);
        let first = *table.newest_batch(ID).expect("it has written one");
        assert_eq!(table.check(&batch(2, 3, 0)), Admission::Duplicate(first));
        assert_eq!(table.check(&batch(2, 3, 2)), Admission::OutOfOrder { expected: 1 });
    }

    #[test]
    fn marker_of_unknown_producer_fences_its_older_epochs() {
        let mut table = ProducerTable::default();
        table.end_transaction(&marker(3, 5), Offset(0), Timestamp(1));
        assert_eq!(table.check(&batch(1, 2, 0)), Admission::Fenced { current: 3 });
        assert_eq!(first_open(&table), None);
    }

    #[test]
    fn committed_marker_still_fences_older_epochs() {
        let mut table = table(Some(4));
        table.settle(ID, Offset(100));
        assert_eq!(table.check(&batch(100, 3, 1)), Admission::Fenced { current: 4 });
    }

    #[test]
    fn newest_state_includes_the_marker() {
        let newest = |table: &ProducerTable| table.newest().next().map(|(_, newest)| newest);
        let state =
            |epoch, last_sequence, at| Newest { epoch, last_sequence, timestamp: Timestamp(at) };
        assert_eq!(newest(&table(None)), Some(state(3, Some(0), 1)));
        assert_eq!(newest(&table(Some(3))), Some(state(3, Some(0), 2)));
        assert_eq!(newest(&table(Some(4))), Some(state(4, None, 2)));
    }

    #[test]
    fn marker_is_checked_against_epochs_of_producer_and_coordinator() {
        let open = table(None);
        let ended = table(Some(4));
        for (table, marker, raises_epoch, wanted) in [
            (&open, marker(3, 5), false, MarkerCheck::Next),
            (&open, marker(4, 5), true, MarkerCheck::Next),
            (&open, marker(2, 5), false, MarkerCheck::Fenced { current: 3 }),
            (&open, marker(3, 5), true, MarkerCheck::Fenced { current: 3 }),
            (&ended, marker(4, 5), true, MarkerCheck::Repeated),
            (&ended, marker(4, 4), true, MarkerCheck::CoordinatorFenced { current: 5 }),
            (&ended, marker(5, 6), true, MarkerCheck::Next),
        ] {
            assert_eq!(
                table.check_marker(&marker, raises_epoch),
                wanted,
                "{marker:?} {raises_epoch}"
            );
        }
    }

    #[test]
    fn truncation_opens_transaction_whose_marker_it_removes() {
        let mut table = table(Some(4));
        table.append(&batch(2, 4, 0), Timestamp(3));
        table.settle(ID, Offset(0));
        table.truncate(Offset(1));
        assert_eq!(table.transactions(), super::tests::table(None).transactions());
    }

    #[test]
    fn producer_with_open_transaction_does_not_expire() {
        let mut open = table(None);
        let mut ended = table(Some(3));
        assert_eq!((open.expire(Timestamp(9)), ended.expire(Timestamp(9))), (0, 1));
        assert!(first_open(&open).is_some() && ended.is_empty());
    }

    #[test]
    fn batch_without_records_begins_no_transaction() {
        let mut table = ProducerTable::default();
        table.append(&BatchHeader { count: 0, ..batch(0, 3, 0) }, Timestamp(1));
        assert_eq!((first_open(&table), table.len()), (None, 1));
    }
}
