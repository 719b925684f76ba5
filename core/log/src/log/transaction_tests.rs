//! Property tests of transactions in a log in memory: after any history, they are what a plain
//! replay of its batches gives, also in a follower that copies the batches and in a log that was
//! recovered.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::*;
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset, ProducerId, TopicId};
use quipu_protocol::producer_state::ProducerTable;
use quipu_protocol::record::control::{AbortedTransaction, Marker, Outcome};
use quipu_protocol::record::{Batch, BatchBuilder};
use quipu_protocol::time::Timestamp;

use super::roll_and_retention::RollParams;
use super::tail::TailSpace;
use super::transactions::Transactions;
use super::{AppendContext, Log};

const NOW: Timestamp = Timestamp(5);
const ROLL_PARAMS: RollParams = RollParams { bytes: 300, age_ms: i64::MAX };

/// An event in the life of a log. Offsets are given in percent of the possible range.
#[derive(Clone, Debug)]
enum Event {
    Write { producer: i64, records: i32 },
    End { producer: i64, outcome: Outcome },
    Commit(i64),
    Truncate(i64),
    Delete(i64),
}

fn event() -> impl Strategy<Value = Event> {
    let outcome = prop_oneof![Just(Outcome::Abort), Just(Outcome::Commit)];
    prop_oneof![
        6 => (0..4i64, 1..3i32).prop_map(|(producer, records)| Event::Write { producer, records }),
        5 => (1..4i64, outcome).prop_map(|(producer, outcome)| Event::End { producer, outcome }),
        3 => (0..=100i64).prop_map(Event::Commit),
        1 => (0..=100i64).prop_map(Event::Truncate),
        1 => (0..=100i64).prop_map(Event::Delete),
    ]
}

/// The transactions of a log according to its batches.
#[derive(Default)]
struct Replayed {
    /// The first offset of each open transaction.
    open: BTreeMap<i64, Offset>,
    /// The first offset and the marker of every transaction that has ended.
    ended: Vec<(Offset, Offset)>,
    aborted: Vec<(i64, Offset, Offset)>,
}

fn replay(batches: &[Batch]) -> Replayed {
    let mut out = Replayed::default();
    for batch in batches {
        let id = batch.header().producer_id.0;
        let at = batch.header().base_offset;
        match Marker::read(batch) {
            Some(marker) => {
                let Some(first) = out.open.remove(&id) else { continue };
                out.ended.push((first, at));
                if marker.outcome == Outcome::Abort {
                    out.aborted.push((id, first, at));
                }
            }
            None if batch.header().is_transactional() => drop(out.open.entry(id).or_insert(at)),
            None => {}
        }
    }
    out
}

struct World {
    log: Log,
    space: TailSpace,
    batches: Vec<Batch>,
}

impl World {
    fn take(&mut self, event: &Event) {
        match *event {
            Event::Write { producer, records } => {
                let mut builder = BatchBuilder::new();
                if producer > 0 {
                    builder = builder.producer(ProducerId(producer), 0, 0).transactional();
                }
                (0..records).for_each(|_| builder.push(NOW, None, Some(b"v")));
                self.append(builder.build());
            }
            Event::End { producer, outcome } => {
                let producer_id = ProducerId(producer);
                let ends = None;
                let marker =
                    Marker { producer_id, producer_epoch: 0, coordinator_epoch: 1, outcome, ends };
                self.append(self.log.marker(marker, NOW));
            }
            Event::Commit(part) => {
                let to = self.boundary(part);
                self.log.flushed_to(self.log.end());
                self.log.raise_high(to);
            }
            Event::Truncate(part) => {
                let to = self.boundary(part);
                self.log.truncate(to, &mut self.space);
                self.batches.retain(|batch| batch.header().base_offset < to);
            }
            Event::Delete(part) => {
                let start = self.log.start();
                let high = self.log.high_watermark();
                self.log.raise_start(start + (high - start) * part / 100);
                self.log.trim_tail(&mut self.space);
            }
        }
    }

    fn append(&mut self, mut batch: Batch) {
        let context = AppendContext { epoch: LeaderEpoch(1), shape: ROLL_PARAMS, at: NOW };
        self.log.append(&mut batch, &context, &mut self.space);
        self.batches.push(batch);
        while let Some((_, base)) = self.space.overdue() {
            self.log.evict(base, &mut self.space);
        }
    }

    /// Returns the end of a batch, `part` percent of the way from the high watermark to the log end
    /// offset.
    fn boundary(&self, part: i64) -> Offset {
        let high = self.log.high_watermark();
        let end = self.log.end();
        let wanted = high + (end - high) * part / 100;
        let ends = self.batches.iter().map(|batch| batch.header().next_offset());
        ends.filter(|end| *end >= high).find(|end| *end >= wanted).unwrap_or(high)
    }
}

fn open(log: &Log) -> BTreeMap<i64, Offset> {
    log.producers().transactions().open().map(|(id, began)| (id.0, began.first_offset)).collect()
}

/// Checks the log against a replay of its batches.
fn check(log: &Log, batches: &[Batch]) {
    let replayed = replay(batches);
    assert_eq!(open(log), replayed.open);
    let undecided = replayed
        .ended
        .iter()
        .filter(|(_, marker)| *marker >= log.high_watermark())
        .map(|(first, _)| first);
    let first = undecided.chain(replayed.open.values()).min().copied();
    let stable = first.unwrap_or(log.high_watermark()).min(log.high_watermark()).max(log.start());
    assert_eq!(log.last_stable_offset(), stable, "high watermark {}", log.high_watermark());
    for from in (log.tail.start().max(log.start()).0..=stable.0).map(Offset) {
        for below in [from + 1, from + 5, stable] {
            let below = below.min(stable);
            let overlaps =
                |(_, first, last): &&(i64, Offset, Offset)| *last >= from && *first < below;
            let mut wanted: Vec<_> = replayed.aborted.iter().filter(overlaps).copied().collect();
            wanted.sort_by_key(|(_, first, _)| *first);
            let short = |a: &AbortedTransaction| (a.producer_id.0, a.first_offset, a.last_offset);
            let got: Vec<_> = log.aborted(from, below).iter().map(short).collect();
            assert_eq!(got, wanted, "from {from} to {below}");
        }
    }
}

proptest! {
    #[test]
    fn transactions_are_those_of_a_replay(events in vec(event(), 1..60)) {
        let id = LogId { topic: TopicId([7; 16]), partition: 0 };
        let mut world = World { log: Log::empty(id), space: TailSpace::new(1500), batches: Vec::new() };
        for event in &events {
            world.take(event);
            check(&world.log, &world.batches);
        }
        let (mut follower, mut space) = (Log::empty(id), TailSpace::new(1 << 20));
        let mut table = ProducerTable::default();
        for batch in &world.batches {
            follower.follow(batch, ROLL_PARAMS, NOW, &mut space).expect("it follows");
            match Marker::read(batch) {
                Some(marker) => table.end_transaction(&marker, batch.header().base_offset, NOW),
                None => table.append(batch.header(), NOW),
            }
        }
        follower.flushed_to(follower.end());
        follower.raise_high(world.log.high_watermark());
        check(&follower, &world.batches);
        let mut recovered = Transactions::recovered(&table);
        recovered.committed(world.log.high_watermark());
        prop_assert_eq!(recovered.first_undecided(), follower.transactions.first_undecided());
    }
}
