//! Property tests of a log in memory: after any sequence of appends, truncations and deletions, its
//! leader epochs and producers match its records.

use proptest::collection::vec;
use proptest::prelude::*;
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset, ProducerId, TopicId};
use quipu_protocol::producer_state::{Admission, BATCHES_KEPT, PastBatch, ProducerTable};
use quipu_protocol::record::{Batch, BatchBuilder, BatchHeader};
use quipu_protocol::time::Timestamp;

use super::epochs::Epochs;
use super::roll_and_retention::RollParams;
use super::tail::TailSpace;
use super::{AppendContext, Log};

/// An event in the life of a log. Offsets are given in percent of the possible range.
#[derive(Clone, Debug)]
enum Event {
    Append {
        producer: i64,
        records: i32,
        epochs_on: i32,
    },
    /// Copies a batch from a leader whose compaction has removed so many offsets before it.
    Copy {
        gap: i64,
        records: i32,
    },
    Flush(i64),
    Commit(i64),
    Cut(i64),
    Delete(i64),
}

fn event() -> impl Strategy<Value = Event> {
    let append = (0..4i64, 1..4i32, 0..3i32);
    prop_oneof![
        8 => append.prop_map(|(producer, records, epochs_on)| Event::Append { producer, records, epochs_on }),
        3 => (0..9i64, 0..3i32).prop_map(|(gap, records)| Event::Copy { gap, records }),
        2 => (0..=100i64).prop_map(Event::Flush),
        2 => (0..=100i64).prop_map(Event::Commit),
        1 => (0..=100i64).prop_map(Event::Cut),
        1 => (0..=100i64).prop_map(Event::Delete),
    ]
}

/// A log, and the headers of all batches that it contains or that were deleted from its start.
struct World {
    log: Log,
    space: TailSpace,
    written: Vec<BatchHeader>,
    epoch: i32,
}

impl World {
    fn take(&mut self, event: &Event) {
        match *event {
            Event::Append { producer, records, epochs_on } => {
                self.append(producer, records, epochs_on)
            }
            Event::Copy { gap, records } => self.copy(gap, records),
            Event::Flush(part) => {
                let to = self.boundary(self.log.flushed(), part);
                self.log.flushed_to(to);
            }
            Event::Commit(part) => {
                let to = self.boundary(self.log.high_watermark(), part);
                self.log.raise_high(to);
            }
            Event::Cut(part) => {
                let to = self.boundary(self.log.high_watermark(), part);
                self.log.truncate(to, &mut self.space);
                self.written.retain(|batch| batch.base_offset < to);
            }
            Event::Delete(part) => {
                let start = self.log.start();
                let high = self.log.high_watermark();
                self.log.raise_start(start + (high - start) * part / 100);
            }
        }
    }

    fn append(&mut self, producer: i64, records: i32, epochs_on: i32) {
        self.epoch += epochs_on;
        let mut builder = BatchBuilder::new();
        if producer > 0 {
            let known = rebuilt(&self.written);
            let newest = known.newest().find(|(id, _)| id.0 == producer);
            let last_sequence = newest.and_then(|(_, newest)| newest.last_sequence);
            builder =
                builder.producer(ProducerId(producer), 0, last_sequence.map_or(0, |last| last + 1));
        }

        (0..records).for_each(|_| builder.push(Timestamp(5), None, Some(b"v")));
        let mut batch: Batch = builder.build();
        let shape = RollParams { bytes: 300, age_ms: i64::MAX };
        let context = AppendContext { epoch: LeaderEpoch(self.epoch), shape, at: Timestamp(5) };

        if batch.header().has_producer() {
            assert_eq!(self.log.producers().check(batch.header()), Admission::Next);
        }

        self.log.append(&mut batch, &context, &mut self.space);
        self.written.push(*batch.header());
    }

    fn copy(&mut self, gap: i64, records: i32) {
        let base = self.log.end() + gap;
        let mut batch = Batch::filler(base, base + 2, LeaderEpoch(self.epoch));
        if records > 0 {
            let mut builder = BatchBuilder::new();
            (0..records).for_each(|_| builder.push(Timestamp(5), None, Some(b"v")));
            batch = builder.build();
            batch.stamp(base, LeaderEpoch(self.epoch));
        }

        let newest = self.log.epochs().last().map(|last| last.epoch.0);
        let shape = RollParams { bytes: 300, age_ms: i64::MAX };
        let copied = self.log.follow(&batch, shape, Timestamp(5), &mut self.space);
        assert_eq!(copied.is_ok(), gap == 0 || newest.is_none_or(|newest| newest == self.epoch));

        if copied.is_ok() {
            self.written.push(*batch.header());
        }
    }

    /// Returns the end of a batch, `part` percent of the way from `from` to the end of the log.
    fn boundary(&self, from: Offset, part: i64) -> Offset {
        let wanted = from + (self.log.end() - from) * part / 100;
        self.written
            .iter()
            .map(BatchHeader::next_offset)
            .find(|end| *end >= wanted)
            .unwrap_or(from)
            .max(from)
    }

    fn check(&self) {
        let start = self.log.start();
        let end = self.log.end();
        let before =
            std::iter::once(Offset(0)).chain(self.written.iter().map(BatchHeader::next_offset));
        let epochs: Vec<(Offset, LeaderEpoch)> = before
            .zip(&self.written)
            // The offsets of a gap belong to the epoch of the batches around it.
            .flat_map(|(from, batch)| {
                (from.0..batch.next_offset().0).map(|offset| (Offset(offset), batch.leader_epoch))
            })
            .filter(|(offset, _)| *offset >= start)
            .collect();

        for (offset, epoch) in &epochs {
            assert_eq!(
                self.log.epochs().of(*offset),
                Some(*epoch),
                "the epoch of the record at {offset}"
            );
        }

        let current = LeaderEpoch(self.epoch + 1);
        for asked in (0..=self.epoch).map(LeaderEpoch) {
            let (epoch, ends) =
                self.log.epochs().end_of(asked, current, end).expect("no epoch to come");
            let next =
                epochs.iter().find(|(_, epoch)| *epoch > asked).map_or(end, |(offset, _)| *offset);
            let last = epochs.iter().rev().find(|(_, epoch)| *epoch <= asked);

            assert_eq!(ends, next, "where epoch {asked} ends");
            assert!(
                last.is_none_or(|(_, last)| *last == epoch),
                "{asked} is answered with {epoch}, not {last:?}"
            );
        }

        assert_eq!(
            newest(self.log.producers()),
            newest(&rebuilt(&self.written)),
            "start {start}, end {end}"
        );

        self.check_duplicates();
    }

    /// Checks that the last batches of every producer are recognized as duplicates, with their
    /// offsets.
    fn check_duplicates(&self) {
        for id in 1..4 {
            let of_it = self.written.iter().rev().filter(|batch| batch.producer_id.0 == id);
            for batch in of_it.take(BATCHES_KEPT) {
                let verdict = self.log.producers().check(batch);
                let Admission::Duplicate(past) = verdict else {
                    panic!("{batch:?} is new: {verdict:?}")
                };

                assert_eq!(
                    (past.base_offset, past.last_offset),
                    (batch.base_offset, batch.last_offset())
                );
            }
        }
    }
}

/// Returns the producers as recovery rebuilds them from the batches.
fn rebuilt(written: &[BatchHeader]) -> ProducerTable {
    let mut table = ProducerTable::default();
    written.iter().for_each(|batch| table.append(batch, Timestamp(5)));
    table
}

/// Returns the last batches of each producer, which are the part of the table that counts.
fn newest(table: &ProducerTable) -> Vec<(ProducerId, Vec<PastBatch>)> {
    table
        .batches()
        .map(|(id, batches)| (id, batches.rev().take(BATCHES_KEPT).copied().collect()))
        .collect()
}

fn of_records(epochs: &[i32]) -> Epochs {
    let mut out = Epochs::default();
    epochs.iter().zip(0..).for_each(|(epoch, at)| out.assign(LeaderEpoch(*epoch), Offset(at)));
    out
}

/// Truncates the follower's log, as fetches do, until it is a prefix of the leader's. Returns the
/// number of questions to the leader.
fn reconcile(leader: &[i32], follower: &mut Vec<i32>, current: LeaderEpoch) -> usize {
    let leads = of_records(leader);
    let mut older = None;
    for asked in 0..100 {
        let here = of_records(follower);
        let Some(last) = here.last() else { return asked };
        let end = Offset(follower.len() as i64);
        let log_end = older.take().unwrap_or((last.epoch, end));
        let agreed = leads
            .end_of(log_end.0, current, Offset(leader.len() as i64))
            .expect("no epoch to come");
        if agreed.0 == log_end.0 && agreed.1 >= log_end.1 {
            assert_eq!(log_end.1, end, "an older epoch agrees, and what follows was cut before");
            return asked;
        }

        match here.parting(agreed, current, end) {
            Ok(to) => {
                assert!(to < end, "nothing is cut, and the same will be asked for ever");
                follower.truncate(to.0 as usize);
            }
            Err(before) => older = Some(before),
        }
    }

    panic!("they never come to an agreement");
}

proptest! {
    #[test]
    fn what_is_remembered_is_what_the_records_say(events in vec(event(), 1..60)) {
        let log = LogId { topic: TopicId([7; 16]), partition: 0 };
        let mut world = World { log: Log::empty(log), space: TailSpace::new(500), written: Vec::new(), epoch: 0 };
        for event in &events {
            world.take(event);
            world.check();
        }
    }

    /// Each epoch has one leader: the records of odd epochs were written by the leader, those of
    /// even epochs by the follower. Both logs share the common epochs, and one of them may have
    /// more records of the last common epoch.
    #[test]
    fn logs_that_part_ways_agree_on_just_what_they_have_in_common(
        common in vec(0..2i32, 0..12),
        more in (any::<bool>(), 0..3usize),
        leads in vec(0..3i32, 0..12),
        follows in vec(0..3i32, 0..12),
    ) {
        let rising = |from: i32, by: &[i32]| -> Vec<i32> {
            by.iter().scan(from, |epoch, by| { *epoch += 2 * by; Some(*epoch) }).collect()
        };
        let common = rising(0, &common);
        let last = common.last().copied().unwrap_or(0);
        let with = |more: usize, tail: Vec<i32>| [common.clone(), vec![last; more], tail].concat();
        let (by_leader, by_follower) = if more.0 { (more.1, 0) } else { (0, more.1) };
        let leader = with(by_leader, rising(last + 1, &leads));
        let mut follower = with(by_follower, rising(last + 2, &follows));
        reconcile(&leader, &mut follower, LeaderEpoch(1000));
        prop_assert_eq!(follower, common);
    }
}
