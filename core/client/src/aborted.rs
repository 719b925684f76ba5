//! Filters control records and the records of aborted transactions out of fetched batches.

use std::collections::BTreeSet;

use quipu_protocol::ids::{Offset, ProducerId};
use quipu_protocol::record::{BatchHeader, Record};

/// The aborted transactions in one fetch response, while its batches are read in order.
#[derive(Debug, Default)]
pub struct Aborted {
    /// Aborted transactions that begin at a later offset. The next one is last.
    ahead: Vec<(Offset, ProducerId)>,
    /// Producers whose aborted transaction has begun and not ended.
    open: BTreeSet<ProducerId>,
}

impl Aborted {
    /// Takes the list of aborted transactions that brokers send to consumers with `read_committed`.
    pub fn new(list: impl Iterator<Item = (ProducerId, Offset)>) -> Aborted {
        let mut ahead: Vec<(Offset, ProducerId)> = list.map(|(id, first)| (first, id)).collect();
        ahead.sort_unstable();
        ahead.reverse();
        Aborted { ahead, open: BTreeSet::new() }
    }

    /// Returns true if users must not see a batch: it holds control records, or belongs to an
    /// aborted transaction. Call this for all batches in order. For a control batch, `marker` is
    /// its first record.
    pub fn hides(&mut self, header: &BatchHeader, marker: Option<&Record>) -> bool {
        while let Some((_, id)) = self.ahead.pop_if(|(first, _)| *first <= header.last_offset()) {
            self.open.insert(id);
        }

        if header.is_control() {
            if marker.is_some_and(is_abort) {
                self.open.remove(&header.producer_id);
            }
            return true;
        }

        header.is_transactional() && self.open.contains(&header.producer_id)
    }
}

/// Returns true if a control record aborts a transaction. Its key consists of a version and the
/// type 0 (`ControlRecordType`).
pub fn is_abort(record: &Record) -> bool {
    record.key.as_deref().is_some_and(|key| key.get(2..4) == Some(&[0, 0]))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use quipu_protocol::ids::LeaderEpoch;
    use quipu_protocol::record::BatchBuilder;
    use quipu_protocol::time::Timestamp;

    fn header(producer: i64, at: i64, control: bool) -> BatchHeader {
        let mut builder = BatchBuilder::new().producer(ProducerId(producer), 0, 0).transactional();
        if control {
            builder = builder.control();
        }

        builder.push(Timestamp(1), Some(&[0, 0, 0, 0]), None);
        let mut batch = builder.build();
        batch.stamp(Offset(at), LeaderEpoch(0));
        *batch.header()
    }

    fn marker(kind: u8) -> Record {
        let key = Some(Bytes::copy_from_slice(&[0, 0, 0, kind]));
        Record { offset: Offset(0), timestamp: Timestamp(1), key, value: None, headers: Vec::new() }
    }

    #[test]
    fn aborted_transactions_are_hidden() {
        let mut aborted = Aborted::new([(ProducerId(7), Offset(10))].into_iter());
        assert!(
            !aborted.hides(&header(7, 5, false), None),
            "an earlier transaction of the same producer"
        );
        assert!(aborted.hides(&header(7, 10, false), None));
        assert!(!aborted.hides(&header(8, 11, false), None), "another producer");
        assert!(aborted.hides(&header(7, 12, true), Some(&marker(0))), "markers are never shown");
        assert!(!aborted.hides(&header(7, 13, false), None), "the next transaction");
    }

    #[test]
    fn commit_marker_does_not_end_an_aborted_transaction() {
        let mut aborted = Aborted::new([(ProducerId(7), Offset(10))].into_iter());
        assert!(aborted.hides(&header(7, 10, false), None));
        assert!(aborted.hides(&header(7, 11, true), Some(&marker(1))));
        assert!(aborted.hides(&header(7, 12, false), None));
    }
}
