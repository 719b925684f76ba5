//! The last stable offset of a log, and the aborted transactions that consumers of its tail must
//! skip.

use quipu_protocol::ids::Offset;
use quipu_protocol::producer_state::transactions::Began;
use quipu_protocol::record::Batch;
use quipu_protocol::record::control::{AbortedTransaction, Ends, Marker};
use quipu_protocol::time::Timestamp;

use crate::log::Log;

impl Log {
    /// Returns the last stable offset, below which consumers with `read_committed` read: the first
    /// offset of the oldest transaction that is open or whose marker is not committed, at most the
    /// high watermark.
    pub fn last_stable_offset(&self) -> Offset {
        let first = self.transactions.first_undecided();
        self.start.max(first.map_or(self.high, |first| first.min(self.high)))
    }

    /// Returns the first offset of that transaction, also if it is above the high watermark.
    pub fn first_unstable_offset(&self) -> Option<Offset> {
        self.transactions.first_undecided()
    }

    /// Returns the aborted transactions with records from `from` on and below `below`, ordered by
    /// their first offset. They belong to a [`Slice::Held`](super::Slice::Held) that was read from
    /// there. `below` is not above the last stable offset.
    pub fn aborted(&self, from: Offset, below: Offset) -> Vec<AbortedTransaction> {
        let aborted = &self.transactions.aborted;
        let first = aborted.partition_point(|aborted| aborted.last_offset < from);
        let mut found = AbortedTransaction::below(aborted.range(first..), below).0;
        found.sort_unstable_by_key(|aborted| aborted.first_offset);
        found
    }

    /// Returns a marker as a batch for [`Log::append`], which must follow at once: the batch names
    /// the transaction that the producer has open now. Check the marker first
    /// ([`check_marker`](quipu_protocol::producer_state::ProducerTable::check_marker)).
    pub fn marker(&self, marker: Marker, at: Timestamp) -> Batch {
        let open = self.producers.transactions().open_of(marker.producer_id);
        let ends = open.map(|Began { first_offset, .. }| {
            let others = self.transactions.undecided.iter().copied();
            let next = others.take(2).find(|first| *first != first_offset);
            Ends { first_offset, last_stable_offset: next.unwrap_or(self.end + 1) }
        });
        Marker { ends, ..marker }.build(at)
    }

    pub(super) fn note_transaction(&mut self, batch: &Batch, at: Timestamp) {
        let header = batch.header();
        if !header.is_transactional() {
            return;
        }

        let open = self
            .producers
            .transactions()
            .open_of(header.producer_id)
            .map(|began| began.first_offset);

        if let Some(marker) = Marker::read(batch) {
            self.producers.end_transaction(&marker, header.base_offset, at);
            self.transactions.markers.extend(open.map(|first| (header.base_offset, first)));
            self.transactions.aborted.extend(marker.aborted(header.base_offset));
        } else {
            self.transactions.undecided.extend(open);
        }
    }
}
