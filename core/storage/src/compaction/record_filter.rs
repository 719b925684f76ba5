//! What stays of each batch when a log is compacted (Kafka: `Cleaner.shouldRetainRecord`,
//! `CleanedTransactionMetadata`).
//!
//! A record goes if its key has a newer record, if it has no key, or if its transaction was
//! aborted. Tombstones and markers go later (`tombstones.rs`).
//!
//! The batches of a committed transaction lose their transactional flag: once every replica has
//! compacted them, no copy of them depends on the marker.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::{Offset, ProducerId};
use quipu_protocol::producer_state::ProducerTable;
use quipu_protocol::record::control::{AbortedTransaction, is_marker};
use quipu_protocol::record::filter::{Filtered, KeyedRecord, Unpacked};
use quipu_protocol::record::{Batch, BatchHeader, RecordError};

use crate::compaction::key_offsets::KeyOffsets;
use crate::compaction::progress::Compaction;
use crate::compaction::tombstones::TombstoneExpiry;

/// The rules for one compaction.
pub(super) struct RecordFilter {
    /// The newest offset of each key, for records from `Compaction::from` on and below `to`.
    keys: KeyOffsets,
    to: Offset,
    tombstones: TombstoneExpiry,
    /// The first offsets of the batches that the producers of the log are known by.
    remembered: BTreeSet<Offset>,
    /// The producers that have records since their last marker.
    with_records: BTreeSet<ProducerId>,
    /// The number of records without a key so far.
    pub(super) keyless: u64,
}

/// The aborted transactions in a part of the log, by producer: their first offsets and those of
/// their markers.
#[derive(Debug, Default)]
pub(super) struct Aborted(BTreeMap<ProducerId, Vec<(Offset, Offset)>>);

/// What stays of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Rest {
    /// All of it.
    Whole,
    /// The batch with fewer records, with a delete horizon, or without its transactional flag.
    Part(Batch),
    /// Its header, without a record: it holds the last sequence numbers of its producer.
    Header,
    /// Nothing.
    Nothing,
}

impl Aborted {
    pub(super) fn new(all: &[AbortedTransaction]) -> Aborted {
        let mut by_producer: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for one in all {
            by_producer
                .entry(one.producer_id)
                .or_default()
                .push((one.first_offset, one.last_offset));
        }

        Aborted(by_producer)
    }

    /// Returns true if the batch belongs to an aborted transaction.
    pub(super) fn has(&self, batch: &BatchHeader) -> bool {
        let of_producer = self.0.get(&batch.producer_id).filter(|_| batch.is_transactional());
        of_producer.is_some_and(|all| {
            all.iter().any(|(first, marker)| (*first..*marker).contains(&batch.base_offset))
        })
    }
}

impl RecordFilter {
    /// Returns the rules for a log whose records are known by their keys from `Compaction::from` on
    /// and below `to`.
    pub(super) fn new(order: &Compaction, keys: KeyOffsets, to: Offset) -> RecordFilter {
        RecordFilter {
            keys,
            to,
            tombstones: TombstoneExpiry::new(order),
            remembered: remembered(&order.producers),
            with_records: BTreeSet::new(),
            keyless: 0,
        }
    }

    /// Returns what stays of a batch. Batches must come in order.
    pub(super) fn apply(&mut self, batch: &Batch, aborted: &Aborted) -> Result<Rest, RecordError> {
        let header = batch.header();
        if header.is_control() {
            return self.marker(batch);
        }
        if header.count == 0 {
            return Ok(self.without_records(header));
        }

        if header.has_producer() {
            self.with_records.insert(header.producer_id);
        }

        if aborted.has(header) {
            return Ok(self.without_records(header));
        }

        Ok(match self.filter(batch)? {
            Rest::Whole if header.is_transactional() => Rest::Part(batch.committed()),
            Rest::Part(part) if header.is_transactional() => Rest::Part(part.committed()),
            rest => rest,
        })
    }

    /// Returns what stays of a batch whose records are committed.
    fn filter(&mut self, batch: &Batch) -> Result<Rest, RecordError> {
        let header = batch.header();
        let unpacked = Unpacked::open(batch)?;
        let mut stays = Vec::new();
        let mut has_tombstone = false;
        unpacked.each(|record| {
            let stay = self.keeps(header, record);
            stays.push(stay);
            // Older records of a key are still there if the key was not read.
            has_tombstone |= stay && record.is_tombstone && header.base_offset < self.to;
        })?;

        let horizon =
            (has_tombstone && header.delete_horizon().is_none()).then_some(self.tombstones.horizon);
        if horizon.is_none() && stays.iter().all(|stay| *stay) {
            return Ok(Rest::Whole);
        }

        let mut stays = stays.into_iter();
        self.rest(header, unpacked.retain(horizon, |_| stays.next() == Some(true))?)
    }

    fn keeps(&mut self, header: &BatchHeader, record: KeyedRecord<'_>) -> bool {
        let offset = header.base_offset + i64::from(record.offset_delta);
        if offset >= self.to {
            return true;
        }
        let Some(key) = record.key else {
            self.keyless += 1;
            return false;
        };

        let is_newest = self.keys.newest(key).is_none_or(|newest| newest <= offset);
        is_newest && !(record.is_tombstone && self.tombstones.is_removable(header, offset))
    }

    fn marker(&mut self, batch: &Batch) -> Result<Rest, RecordError> {
        let header = batch.header();
        if !is_marker(header) {
            return Ok(Rest::Whole);
        }

        let ends_records = self.with_records.remove(&header.producer_id);
        let is_needed =
            self.remembered.contains(&header.base_offset) || self.tombstones.is_linked(batch);
        if ends_records || is_needed {
            return Ok(Rest::Whole);
        }
        if header.count == 0 || self.tombstones.is_removable(header, header.base_offset) {
            return Ok(Rest::Nothing);
        }
        if header.delete_horizon().is_some() {
            return Ok(Rest::Whole);
        }

        self.rest(header, Unpacked::open(batch)?.retain(Some(self.tombstones.horizon), |_| true)?)
    }

    fn rest(&self, header: &BatchHeader, filtered: Filtered) -> Result<Rest, RecordError> {
        Ok(match filtered {
            Filtered::Same => Rest::Whole,
            Filtered::Other(batch) => Rest::Part(batch),
            Filtered::Empty => self.without_records(header),
        })
    }

    fn without_records(&self, header: &BatchHeader) -> Rest {
        if self.remembered.contains(&header.base_offset) { Rest::Header } else { Rest::Nothing }
    }
}

/// Returns the first offsets of all batches and markers that a table of producers remembers. While
/// they stay, a replay of the log gives the same table.
fn remembered(producers: &ProducerTable) -> BTreeSet<Offset> {
    let batches =
        producers.batches().flat_map(|(_, batches)| batches.map(|batch| batch.base_offset));
    batches.chain(producers.transactions().markers()).collect()
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::{LeaderEpoch, LogId};
    use quipu_protocol::record::control::{Ends, Marker, Outcome};
    use quipu_protocol::record::{BatchBuilder, Records};
    use quipu_protocol::time::Timestamp;

    use super::*;

    const ID: ProducerId = ProducerId(7);

    fn rules(now: i64, keys: &[(&str, i64)], producers: ProducerTable) -> RecordFilter {
        let mut known = KeyOffsets::new(1 << 20);
        keys.iter().for_each(|(key, offset)| known.put(key.as_bytes(), Offset(*offset)));
        let order = Compaction {
            log: LogId::METADATA,
            from: Offset(0),
            below: Offset(100),
            producers,
            now: Timestamp(now),
            delete_retention_ms: 50,
            removable_below: Offset(50),
            links_kept_after: Timestamp(i64::MAX),
            segment_bytes: 0,
            keys_bytes: 0,
            step_bytes: 0,
            reserve_bytes: 0,
        };

        RecordFilter::new(&order, known, Offset(100))
    }

    fn batch(builder: BatchBuilder, at: i64, records: &[(Option<&str>, Option<&str>)]) -> Batch {
        let mut builder = builder;
        for (key, value) in records {
            builder.push(Timestamp(1), key.map(str::as_bytes), value.map(str::as_bytes));
        }
        let mut batch = builder.build();
        batch.stamp(Offset(at), LeaderEpoch(0));
        batch
    }

    fn marker(at: i64, outcome: Outcome) -> Batch {
        let ends = Some(Ends { first_offset: Offset(0), last_stable_offset: Offset(at + 1) });
        let marker =
            Marker { producer_id: ID, producer_epoch: 0, coordinator_epoch: 1, outcome, ends };
        let mut batch = marker.build(Timestamp(1));
        batch.stamp(Offset(at), LeaderEpoch(0));
        batch
    }

    fn offsets(rest: &Rest) -> Vec<i64> {
        let Rest::Part(batch) = rest else { panic!("{rest:?}") };
        let records = Records::read_all(batch, usize::MAX).expect("readable");
        records.iter().map(|record| record.offset.0).collect()
    }

    #[test]
    fn newest_record_of_each_key_stays() {
        let records = [
            (Some("a"), Some("1")),
            (None, Some("2")),
            (Some("b"), Some("3")),
            (Some("c"), Some("4")),
        ];

        let all = batch(BatchBuilder::new(), 10, &records);
        let mut rules = rules(0, &[("a", 10), ("b", 40)], ProducerTable::default());
        assert_eq!(offsets(&rules.apply(&all, &Aborted::default()).expect("readable")), [10, 13]);
        assert_eq!(rules.keyless, 1);
    }

    #[test]
    fn tombstone_goes_after_its_delete_horizon() {
        let first = batch(BatchBuilder::new(), 0, &[(Some("a"), None), (Some("b"), Some("1"))]);
        let after = |now, batch: &Batch| {
            rules(now, &[], ProducerTable::default())
                .apply(batch, &Aborted::default())
                .expect("readable")
        };
        let Rest::Part(marked) = after(1000, &first) else { panic!("it gets a horizon") };

        assert_eq!(
            (marked.header().delete_horizon(), marked.header().count),
            (Some(Timestamp(1050)), 2)
        );
        assert_eq!(after(1049, &marked), Rest::Whole);
        assert_eq!(offsets(&after(1050, &marked)), [1]);
    }

    #[test]
    fn tombstone_and_marker_stay_until_every_replica_has_compacted_them() {
        let after = |now, batch: &Batch| {
            rules(now, &[], ProducerTable::default())
                .apply(batch, &Aborted::default())
                .expect("readable")
        };

        for (at, rest) in [(49, Rest::Nothing), (50, Rest::Whole)] {
            for first in
                [batch(BatchBuilder::new(), at, &[(Some("a"), None)]), marker(at, Outcome::Abort)]
            {
                let Rest::Part(marked) = after(1000, &first) else { panic!("it gets a horizon") };
                assert_eq!(after(9000, &marked), rest, "at offset {at}");
            }
        }
    }

    #[test]
    fn tombstone_gets_no_horizon_before_its_key_is_read() {
        let late = batch(BatchBuilder::new(), 100, &[(Some("a"), None)]);
        let mut rules = rules(0, &[], ProducerTable::default());
        assert_eq!(rules.apply(&late, &Aborted::default()), Ok(Rest::Whole));
    }

    #[test]
    fn marker_stays_as_long_as_records_of_its_transaction() {
        let transactional = || BatchBuilder::new().producer(ID, 0, 0).transactional();
        let data = batch(transactional(), 0, &[(Some("a"), Some("1"))]);
        let end = marker(1, Outcome::Commit);
        let none = Aborted::default();
        let mut before = rules(1000, &[], ProducerTable::default());
        let Ok(Rest::Part(committed)) = before.apply(&data, &none) else {
            panic!("it loses its flag")
        };

        assert!(!committed.header().is_transactional() && committed.check_crc().is_ok());
        assert_eq!((committed.header().producer_id, committed.body()), (ID, data.body()));
        assert_eq!(before.apply(&end, &none), Ok(Rest::Whole));
        assert_eq!(before.apply(&committed, &none), Ok(Rest::Whole));
        assert_eq!(before.apply(&end, &none), Ok(Rest::Whole));

        let Ok(Rest::Part(marked)) = before.apply(&end, &none) else {
            panic!("nothing is left to end")
        };

        assert!(Marker::read(&marked).is_some_and(|marker| marker.outcome == Outcome::Commit));
        let mut later = rules(1050, &[], ProducerTable::default());
        assert_eq!(later.apply(&marked, &none), Ok(Rest::Nothing));
    }

    #[test]
    fn aborted_records_go_and_known_producers_keep_their_sequence() {
        let transactional = || BatchBuilder::new().producer(ID, 0, 0).transactional();
        let data = batch(transactional(), 0, &[(Some("a"), Some("1"))]);
        let aborts =
            Marker::read(&marker(1, Outcome::Abort)).and_then(|marker| marker.aborted(Offset(1)));
        let aborted = Aborted::new(&[aborts.expect("it aborts")]);
        let mut producers = ProducerTable::default();
        let unknown = rules(0, &[], producers.clone()).apply(&data, &aborted);

        producers.append(data.header(), Timestamp(1));
        let known = rules(0, &[], producers).apply(&data, &aborted);
        assert_eq!((unknown, known), (Ok(Rest::Nothing), Ok(Rest::Header)));
    }
}
