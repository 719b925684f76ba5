//! The markers of transactions that are open where records are lost.
//!
//! Without its own marker, a transaction would end with the next one of its producer. The index of each
//! segment lists the aborted transactions with records in it, so their outcome is known all the same.

use std::collections::BTreeMap;
use std::ops::Range;

use quipu_protocol::ids::{Offset, ProducerId};
use quipu_protocol::record::Batch;
use quipu_protocol::record::control::{AbortedTransaction, Marker, Outcome};
use quipu_storage::remote::object::ObjectIndex;

/// What the indexes so far say of the transactions in a log.
#[derive(Default)]
pub(super) struct Outcomes {
    aborted: Vec<AbortedTransaction>,
    /// The end of the last segment with an intact index.
    indexed_to: Offset,
}

impl Outcomes {
    /// Takes the index of the next segment, before its batches go into a log that ends at `log_end`.
    pub(super) fn read(&mut self, index: &ObjectIndex, log_end: Offset) {
        self.aborted.retain(|aborted| aborted.last_offset >= log_end);
        self.aborted.extend(&index.aborted);
    }

    /// Notes that the log has records up to an offset from a segment with an intact index.
    pub(super) fn indexed(&mut self, to: Offset) {
        self.indexed_to = self.indexed_to.max(to);
    }

    /// Returns the markers to put into a gap, by offset. `open` has the first offset of each open
    /// transaction, and `following` the next batches after the gap.
    pub(super) fn markers(
        &self,
        gap: Range<Offset>,
        open: &[(ProducerId, Offset)],
        following: &[Batch],
    ) -> BTreeMap<Offset, (ProducerId, Outcome)> {
        let mut markers = BTreeMap::new();
        let mut unplaced = Vec::new();

        for (producer, first_offset) in open.iter().copied() {
            let is_meant = |it: &&AbortedTransaction| {
                it.producer_id == producer
                    && (it.first_offset..=it.last_offset).contains(&gap.start)
                    && it.first_offset < gap.start
            };
            let mut next = following.iter().filter_map(Marker::read);
            let next = next.find(|marker| marker.producer_id == producer).map(|it| it.outcome);

            match self.aborted.iter().find(is_meant) {
                Some(aborted) if gap.contains(&aborted.last_offset) => {
                    markers.insert(aborted.last_offset, (producer, Outcome::Abort));
                }
                Some(_) => {}
                // What is not known to be committed must not become so.
                None if self.indexed_to <= first_offset => {
                    unplaced.insert(0, (producer, Outcome::Abort))
                }
                None if next == Some(Outcome::Commit) => {}
                None => unplaced.push((producer, Outcome::Commit)),
            }
        }

        let offsets = (gap.start.0..gap.end.0).map(Offset);
        let free: Vec<Offset> =
            offsets.filter(|offset| !markers.contains_key(offset)).take(unplaced.len()).collect();
        markers.extend(free.into_iter().zip(unplaced));
        markers
    }
}
