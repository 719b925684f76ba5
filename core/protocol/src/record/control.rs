//! The markers that end transactions: control batches with one record, COMMIT or ABORT (Kafka:
//! `EndTransactionMarker`).
//!
//! Two headers of an ABORT record hold the first offset of the transaction in this partition and
//! the last stable offset after the marker. The aborted transactions of a segment can therefore be
//! listed from its markers alone, whatever has become of earlier segments. The headers are for
//! brokers: consumers get markers without them ([`without_headers`]).

use serde::{Deserialize, Serialize};

use crate::ids::{Offset, ProducerId};
use crate::record::batch::{Batch, BatchHeader};
use crate::record::build::BatchBuilder;
use crate::record::commit_link::{self, CommitLink};
use crate::record::filter::Unpacked;
use crate::record::iter::{Record, Records};
use crate::time::Timestamp;

const FIRST: &[u8] = b"first-offset";
const STABLE: &[u8] = b"last-stable-offset";

/// The size of a marker without headers, unless a delete horizon has made its timestamp longer.
const PLAIN_BYTES: usize = 78;

/// How a transaction ends. The numbers are those of Kafka's `ControlRecordType`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Consumers with `read_committed` skip the records of the transaction.
    Abort = 0,
    /// The records of the transaction count.
    Commit = 1,
}

/// A marker that ends the transaction of a producer in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Marker {
    /// The producer.
    pub producer_id: ProducerId,
    /// The epoch of the producer. Older epochs are fenced from now on.
    pub producer_epoch: i16,
    /// The epoch of the transaction coordinator: the leader epoch of its partition of
    /// `__transaction_state`.
    pub coordinator_epoch: i32,
    /// How the transaction ends.
    pub outcome: Outcome,
    /// The transaction, or `None` if the producer had none in this partition. A stored commit need
    /// not name it.
    pub ends: Option<Ends>,
}

/// The transaction that a marker ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ends {
    /// The offset of its first record in this partition.
    pub first_offset: Offset,
    /// The last stable offset after the marker: every transaction that began before it has ended.
    pub last_stable_offset: Offset,
}

/// An aborted transaction in a partition (Kafka: `AbortedTxn`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbortedTransaction {
    /// The producer.
    pub producer_id: ProducerId,
    /// The offset of its first record.
    pub first_offset: Offset,
    /// The offset of its marker.
    pub last_offset: Offset,
    /// The last stable offset after the marker: every transaction that began before it has ended.
    pub last_stable_offset: Offset,
}

impl Marker {
    /// Returns the marker as a batch to append. `at` is the time on the coordinator's clock.
    pub fn build(&self, at: Timestamp) -> Batch {
        let ends = self
            .ends
            .map(|e| (e.first_offset.0.to_be_bytes(), e.last_stable_offset.0.to_be_bytes()));
        let headers: Vec<(&[u8], Option<&[u8]>)> = ends
            .iter()
            .flat_map(|(first, stable)| [(FIRST, Some(&first[..])), (STABLE, Some(&stable[..]))])
            .collect();

        self.build_with(at, &headers)
    }

    /// Returns a commit marker that names the next partition of its transaction.
    pub fn build_linked(&self, at: Timestamp, link: &CommitLink) -> Batch {
        self.build_with(at, &[(commit_link::HEADER, Some(&link.encode()))])
    }

    fn build_with(&self, at: Timestamp, headers: &[(&[u8], Option<&[u8]>)]) -> Batch {
        let key = [0, 0, 0, self.outcome as u8];
        let value = [&[0; 2][..], &self.coordinator_epoch.to_be_bytes()].concat();
        let builder = BatchBuilder::new().producer(self.producer_id, self.producer_epoch, -1);
        let mut builder = builder.transactional().control();

        builder.push_with_headers(at, Some(&key), Some(&value), headers);
        builder.build()
    }

    /// Reads the marker in a control batch. Returns `None` if the batch has none, or not in this
    /// format.
    pub fn read(batch: &Batch) -> Option<Marker> {
        let header = batch.header();
        if !is_marker(header) {
            return None;
        }
        if header.count == 0 {
            return Some(Marker::without_record(header));
        }

        let record = Records::open(batch, usize::MAX).ok()?.next()?.ok()?;
        let outcome = match record.key.as_deref()?.get(2..4)? {
            [0, 0] => Outcome::Abort,
            [0, 1] => Outcome::Commit,
            _ => return None,
        };

        let coordinator_epoch =
            i32::from_be_bytes(record.value.as_deref()?.get(2..6)?.try_into().ok()?);
        let ends = offset_in(&record, FIRST).zip(offset_in(&record, STABLE));
        let ends = ends
            .map(|(first_offset, last_stable_offset)| Ends { first_offset, last_stable_offset });

        Some(Marker { coordinator_epoch, outcome, ends, ..Marker::without_record(header) })
    }

    /// Returns the marker of a batch whose record was removed by compaction. No record of its
    /// transaction is left, so only the producer's epoch counts.
    fn without_record(header: &BatchHeader) -> Marker {
        Marker {
            producer_id: header.producer_id,
            producer_epoch: header.producer_epoch,
            coordinator_epoch: -1,
            outcome: Outcome::Commit,
            ends: None,
        }
    }

    /// Returns the transaction that the marker at this offset has aborted, or `None` if it has
    /// aborted none.
    pub fn aborted(&self, at: Offset) -> Option<AbortedTransaction> {
        let ends = self.ends.filter(|_| self.outcome == Outcome::Abort)?;
        Some(AbortedTransaction {
            producer_id: self.producer_id,
            first_offset: ends.first_offset,
            last_offset: at,
            last_stable_offset: ends.last_stable_offset,
        })
    }
}

impl AbortedTransaction {
    /// Returns those of `entries` that begin below `below`, and whether no later entry can.
    /// `entries` are in the order of their markers.
    pub fn below<'a>(entries: impl Iterator<Item = &'a Self>, below: Offset) -> (Vec<Self>, bool) {
        let mut found = Vec::new();
        for entry in entries {
            found.extend(Some(*entry).filter(|entry| entry.first_offset < below));
            if entry.last_stable_offset >= below {
                return (found, true);
            }
        }

        (found, false)
    }
}

/// Returns true if a batch can hold a marker: other control batches have no producer.
pub fn is_marker(header: &BatchHeader) -> bool {
    header.is_control() && header.has_producer()
}

/// Returns a marker as Kafka writes it, or `None` if the batch is no marker with headers. Some
/// clients, such as kafkajs, show the headers of markers to applications.
pub fn without_headers(batch: &Batch) -> Option<Batch> {
    if !is_marker(batch.header()) || batch.size() <= PLAIN_BYTES {
        return None;
    }

    let plain = Unpacked::open(batch).ok()?.without_headers().ok()?;
    (plain.size() < batch.size()).then_some(plain)
}

fn offset_in(record: &Record, key: &[u8]) -> Option<Offset> {
    let header = record.headers.iter().find(|header| header.key == key)?;
    Some(Offset(i64::from_be_bytes(header.value.as_deref()?.try_into().ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMIT: Marker = Marker {
        producer_id: ProducerId(7),
        producer_epoch: 3,
        coordinator_epoch: 12,
        outcome: Outcome::Commit,
        ends: None,
    };

    #[test]
    fn marker_reads_back_as_built() {
        let ends = Some(Ends { first_offset: Offset(5), last_stable_offset: Offset(9) });
        for outcome in [Outcome::Abort, Outcome::Commit] {
            for ends in [None, ends] {
                let marker = Marker { outcome, ends, ..COMMIT };
                let mut batch =
                    Batch::take(&mut marker.build(Timestamp(1)).to_bytes()).expect("a batch");
                assert_eq!(Marker::read(&batch), Some(marker));
                batch.stamp(Offset(11), crate::ids::LeaderEpoch(1));

                let aborted = marker
                    .aborted(batch.header().base_offset)
                    .map(|a| (a.first_offset, a.last_offset));
                let wanted =
                    ends.filter(|_| outcome == Outcome::Abort).map(|_| (Offset(5), Offset(11)));

                assert_eq!(aborted, wanted);
            }
        }
    }

    #[test]
    fn marker_has_the_key_and_value_of_kafka() {
        let batch = COMMIT.build(Timestamp(1));
        let record = Records::read_all(&batch, 1000).expect("readable").remove(0);
        assert_eq!(record.key.as_deref(), Some(&[0, 0, 0, 1][..]), "version 0, COMMIT");
        assert_eq!(
            record.value.as_deref(),
            Some(&[0, 0, 0, 0, 0, 12][..]),
            "version 0, coordinator epoch"
        );

        let header = batch.header();
        assert!(header.is_control() && header.is_transactional());
        assert_eq!((header.count, header.base_sequence), (1, -1));
    }

    #[test]
    fn marker_loses_nothing_but_its_headers() {
        let ends = Some(Ends { first_offset: Offset(5), last_stable_offset: Offset(9) });
        let stored = |ends| {
            let mut batch = Marker { outcome: Outcome::Abort, ends, ..COMMIT }.build(Timestamp(1));
            batch.stamp(Offset(11), crate::ids::LeaderEpoch(4));
            batch
        };
        let with_horizon = |batch: Batch| {
            let unpacked = Unpacked::open(&batch).expect("readable");
            match unpacked.retain(Some(Timestamp(1 << 40)), |_| true) {
                Ok(crate::record::filter::Filtered::Other(batch)) => batch,
                other => panic!("{other:?}"),
            }
        };

        assert_eq!(stored(None).size(), PLAIN_BYTES);
        for (full, plain) in
            [(stored(ends), stored(None)), (with_horizon(stored(ends)), with_horizon(stored(None)))]
        {
            assert_eq!(without_headers(&full).map(|b| b.to_bytes()), Some(plain.to_bytes()));
            assert_eq!(without_headers(&plain), None);
        }
    }

    #[test]
    fn other_batches_are_no_markers() {
        let mut data = BatchBuilder::new().producer(ProducerId(7), 3, 0).transactional();
        data.push(Timestamp(1), Some(&[0, 0, 0, 1]), Some(&[0; 6]));
        assert_eq!(Marker::read(&data.build()), None);

        for key in [&[0, 0, 0, 2][..], &[0, 0], &[]] {
            let mut control = BatchBuilder::new().producer(ProducerId(7), 3, -1).control();
            control.push(Timestamp(1), Some(key), Some(&[0; 6]));
            assert_eq!(Marker::read(&control.build()), None, "{key:?}");
        }
    }

    #[test]
    fn emptied_marker_keeps_the_epoch_of_its_producer() {
        let aborted = Marker { outcome: Outcome::Abort, ..COMMIT }.build(Timestamp(1));
        let marker = Marker::read(&Batch::without_records(*aborted.header())).expect("a marker");
        assert_eq!((marker.producer_epoch, marker.aborted(Offset(1))), (3, None));
    }
}
