//! The drawn batches with which the tests of compaction fill a log, and what a consumer sees of them.

use quipu_protocol::ids::ProducerId;
use quipu_protocol::producer_state::ProducerTable;
use quipu_protocol::record::control::{Ends, Marker, Outcome};
use quipu_protocol::record::{Record, Records};
use quipu_storage::compaction::progress::Compaction;

use super::*;

/// What was appended to a log.
#[derive(Clone, Default)]
pub(super) struct History {
    pub(super) batches: Vec<Batch>,
    pub(super) producers: ProducerTable,
    /// Where segments begin.
    pub(super) rolls: Vec<i64>,
    pub(super) sequence: i32,
    pub(super) epoch: i32,
    /// The time on the broker's clock.
    pub(super) now: i64,
    /// The first offset that was not compacted yet.
    pub(super) compacted_to: i64,
}

impl History {
    pub(super) fn end(&self) -> i64 {
        self.batches.last().map_or(0, |b| b.header().next_offset().0)
    }

    /// Returns the last stable offset.
    pub(super) fn last_stable_offset(&self) -> i64 {
        let open = self.producers.transactions().open();
        open.map(|(_, began)| began.first_offset.0).min().unwrap_or(self.end())
    }

    /// Returns the first offset that must not be compacted: where the last segment below the stable
    /// offset ends.
    pub(super) fn cleanable(&self) -> i64 {
        self.rolls
            .iter()
            .copied()
            .filter(|roll| *roll <= self.last_stable_offset())
            .max()
            .unwrap_or(0)
    }

    pub(super) fn next(&mut self, rng: &mut Rng) -> StoreOp {
        let mut batch = self.draw(rng);
        self.epoch += i32::from(rng.percent(5));
        let end = self.end();
        batch.stamp(Offset(end), LeaderEpoch(self.epoch));
        let roll = end > 0 && rng.percent(25);
        self.rolls.extend(roll.then_some(end));
        self.batches.push(batch.clone());
        match Marker::read(&batch) {
            Some(marker) => {
                self.producers.end_transaction(&marker, Offset(end), Timestamp(self.now))
            }
            None => self.producers.append(batch.header(), Timestamp(self.now)),
        }
        StoreOp::Append { log: LOG, batches: vec![batch], roll }
    }

    fn draw(&mut self, rng: &mut Rng) -> Batch {
        self.now += rng.below(20) as i64;
        let id = ProducerId(20 + rng.below(2) as i64);
        let open = self.producers.transactions().open_of(id);
        if open.is_some() && rng.percent(30) {
            let ends = open.map(|began| Ends {
                first_offset: began.first_offset,
                last_stable_offset: Offset(self.stable_without(id)),
            });
            let outcome = if rng.percent(50) { Outcome::Abort } else { Outcome::Commit };
            let marker =
                Marker { producer_id: id, producer_epoch: 0, coordinator_epoch: 1, outcome, ends };
            return marker.build(Timestamp(self.now));
        }
        let codec = if rng.percent(30) {
            quipu_protocol::record::Codec::Lz4
        } else {
            quipu_protocol::record::Codec::None
        };
        let mut builder = BatchBuilder::new().compression(codec, None);
        let records = 1 + rng.below(4) as i32;
        match rng.below(4) {
            0 => builder = builder.producer(id, 0, 0).transactional(),
            1 => {
                builder = builder.producer(ProducerId(7), 0, self.sequence);
                self.sequence += records;
            }
            _ => {}
        }
        for _ in 0..records {
            let key = [b'a' + rng.below(8) as u8];
            let value = (!rng.percent(25)).then(|| vec![rng.bits() as u8; rng.below(300) as usize]);
            builder.push(Timestamp(self.now - rng.below(15) as i64), Some(&key), value.as_deref());
        }
        builder.build()
    }

    fn stable_without(&self, id: ProducerId) -> i64 {
        let others = self.producers.transactions().open().filter(|(other, _)| *other != id);
        others.map(|(_, began)| began.first_offset.0).min().unwrap_or(self.end() + 1)
    }

    pub(super) fn order(&self, rng: &mut Rng) -> Compaction {
        Compaction {
            log: LOG,
            from: Offset(self.compacted_to),
            below: Offset(self.cleanable()),
            producers: self.producers.clone(),
            now: Timestamp(self.now),
            delete_retention_ms: [0, 50, 1000][rng.below(3) as usize],
            removable_below: Offset(i64::MAX),
            links_kept_after: Timestamp(i64::MAX),
            segment_bytes: [1, 2000, 1 << 20][rng.below(3) as usize],
            // Sometimes there is room for three keys only, and the log is compacted in many turns.
            keys_bytes: [100, 1 << 20, 1 << 20][rng.below(3) as usize],
            step_bytes: 1 + rng.below(3000) as usize,
            reserve_bytes: 0,
        }
    }

    /// Returns the records that a consumer with `read_committed` sees below the last stable offset.
    pub(super) fn committed(&self) -> Vec<Record> {
        committed(&self.batches, self.last_stable_offset())
    }
}

pub(super) fn committed(batches: &[Batch], stable: i64) -> Vec<Record> {
    let aborted: Vec<_> =
        batches.iter().filter_map(|b| Marker::read(b)?.aborted(b.header().base_offset)).collect();
    let is_aborted = |batch: &Batch| {
        let h = batch.header();
        h.is_transactional()
            && aborted.iter().any(|a| {
                a.producer_id == h.producer_id
                    && (a.first_offset..a.last_offset).contains(&h.base_offset)
            })
    };
    let data = batches.iter().filter(|b| !b.header().is_control() && !is_aborted(b));
    let records = data.flat_map(|b| Records::read_all(b, usize::MAX).expect("readable"));
    records.filter(|record| record.offset.0 < stable).collect()
}
