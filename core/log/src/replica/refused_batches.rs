//! Remembers which batches of idempotent producers this broker has refused, to recognize the
//! sequence gaps that it has caused itself.
//!
//! A producer sends up to five batches before the first is answered. When the broker refuses one of
//! them with a retriable error, the next batches arrive with a sequence gap before them. Kafka
//! answers those with OUT_OF_ORDER_SEQUENCE_NUMBER. librdkafka then renumbers the records of all
//! its partitions and writes those twice that had no answer yet. So this broker answers a batch
//! that follows a refused one with a retriable error, too. All other gaps are the producer's own.

use std::collections::{BTreeMap, VecDeque};

use quipu_protocol::ids::{Offset, ProducerId};
use quipu_protocol::mix::mix;
use quipu_protocol::producer_state::distance;
use quipu_protocol::record::BatchHeader;
use quipu_protocol::time::Instant;

use crate::log::Log;

/// How long a refused batch is remembered, unless it is its producer's first. Clients retry sooner
/// than that (`retry.backoff.max.ms`, one second).
const PATIENCE_MS: i64 = 5_000;
/// The most refused batches that are remembered, over all partitions: about 6 MiB. Beyond that,
/// each new one displaces the oldest, and batches that follow a displaced one get the same answer
/// as in Kafka.
const MAX_REFUSED: usize = 1 << 16;

/// The batches refused in the last seconds, for all partitions that clients have named, whether or
/// not they exist on this broker.
#[derive(Debug, Default)]
pub struct Gaps {
    /// The time at which each refusal is forgotten.
    refused: BTreeMap<Numbered, Instant>,
    /// The refusals in the order of these times. It may still contain batches that were refused
    /// again or appended since.
    by_time: VecDeque<(Instant, Numbered)>,
    /// The sequences whose very first batch was refused, the oldest first. No time ends such a
    /// refusal: a partition that can have forgotten the producer would take any later batch.
    unbegun: VecDeque<(Instant, Sequence)>,
}

/// The batches that a producer sends to one partition in one epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sequence {
    /// A hash of the topic's name and the partition's index. A partition that this broker does not
    /// have yet may have no other id.
    partition: u64,
    producer: ProducerId,
    epoch: i16,
}

/// One batch, identified by the sequence number of its first record.
type Numbered = (Sequence, i32);

impl Sequence {
    /// Returns the sequence of a batch for this partition, or `None` if the batch has no producer
    /// id.
    pub fn of(topic: &str, partition: i32, batch: &BatchHeader) -> Option<Sequence> {
        batch.has_producer().then(|| Sequence {
            partition: hash(topic, partition),
            producer: batch.producer_id,
            epoch: batch.producer_epoch,
        })
    }
}

impl Gaps {
    /// Remembers that a batch was refused with a retriable error. `first` is the sequence number of
    /// its first record.
    pub fn refused(&mut self, now: Instant, sequence: Sequence, first: i32) {
        self.forget(now);
        if self.by_time.len() == MAX_REFUSED {
            self.forget_oldest();
        }
        let until = now.after_ms(PATIENCE_MS);
        self.refused.insert((sequence, first), until);
        self.by_time.push_back((until, (sequence, first)));
    }

    /// Remembers the batches of a log that reach beyond `from` as refused: no producer gets an
    /// acknowledgement for them.
    pub fn lost(&mut self, now: Instant, topic: &str, log: &Log, from: Offset) {
        let partition = hash(topic, log.id().partition);
        for (producer, batch) in log.producers().beyond(from) {
            self.refused(
                now,
                Sequence { partition, producer, epoch: batch.epoch },
                batch.first_sequence,
            );
        }
    }

    /// Forgets refused batches that the log contains now: all up to the sequence number `last`.
    pub fn appended(&mut self, sequence: Sequence, last: i32) {
        if self.refused.is_empty() {
            return;
        }

        let stored: Vec<i32> =
            self.of(sequence).filter(|first| distance(*first, last).is_some()).collect();
        for first in stored {
            self.refused.remove(&(sequence, first));
        }
    }

    /// Returns whether the batch with the sequence number `expected` is missing because it was
    /// refused. `first` is the sequence number that arrived instead.
    pub fn has_made(
        &mut self,
        now: Instant,
        sequence: Sequence,
        expected: i32,
        first: i32,
    ) -> bool {
        self.forget(now);
        self.refused.contains_key(&(sequence, expected)) && distance(expected, first).is_some()
    }

    /// Returns the newest refused batch before the sequence number `first`, for a producer that the
    /// partition does not know.
    pub fn before(&mut self, now: Instant, sequence: Sequence, first: i32) -> Option<i32> {
        self.forget(now);
        let earlier =
            self.of(sequence).filter_map(|refused| Some((distance(refused, first)?, refused)));
        earlier.filter(|(ahead, _)| *ahead > 0).min().map(|(_, refused)| refused)
    }

    fn of(&self, sequence: Sequence) -> impl Iterator<Item = i32> + '_ {
        self.refused
            .range((sequence, i32::MIN)..=(sequence, i32::MAX))
            .map(|((_, first), _)| *first)
    }

    fn forget(&mut self, now: Instant) {
        while self.by_time.front().is_some_and(|(until, _)| *until <= now) {
            self.forget_oldest();
        }
    }

    fn forget_oldest(&mut self) {
        let Some((until, batch)) = self.by_time.pop_front() else { return };
        // The batch may have been refused again since, with a later time.
        if self.refused.get(&batch) != Some(&until) {
            return;
        }

        match batch {
            (sequence, 0) => self.unbegun.push_back((until, sequence)),
            _ => drop(self.refused.remove(&batch)),
        }
        if self.unbegun.len() > MAX_REFUSED
            && let Some((until, sequence)) = self.unbegun.pop_front()
            && self.refused.get(&(sequence, 0)) == Some(&until)
        {
            self.refused.remove(&(sequence, 0));
        }
    }
}

fn hash(topic: &str, partition: i32) -> u64 {
    topic.as_bytes().chunks(8).fold(mix(partition as u64), |hash, chunk| {
        let word = chunk.iter().fold(chunk.len() as u64, |word, byte| word << 8 | u64::from(*byte));
        mix(hash ^ mix(word))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quipu_protocol::record::BatchBuilder;
    use quipu_protocol::time::Timestamp;

    const NOW: Instant = Instant(1_000_000);

    fn sequence(topic: &str, partition: i32, producer: i64, epoch: i16) -> Sequence {
        let mut batch = BatchBuilder::new().producer(ProducerId(producer), epoch, 0);
        batch.push(Timestamp(1), None, None);
        Sequence::of(topic, partition, batch.build().header()).expect("it has a producer")
    }

    #[test]
    fn refused_batch_explains_gaps_of_its_own_producer_only() {
        let mut gaps = Gaps::default();
        let own = sequence("t", 0, 7, 0);
        gaps.refused(NOW, own, 5);
        assert!(gaps.has_made(NOW, own, 5, 6));
        assert!(!gaps.has_made(NOW, own, 4, 6), "sequence 4 was never refused");
        assert!(!gaps.has_made(NOW, own, 5, 3), "an old batch, and no gap");
        assert_eq!([5, 6, 9].map(|first| gaps.before(NOW, own, first)), [None, Some(5), Some(5)]);

        let others = [
            sequence("t", 1, 7, 0),
            sequence("u", 0, 7, 0),
            sequence("t", 0, 8, 0),
            sequence("t", 0, 7, 1),
        ];

        for other in others {
            assert!(
                !gaps.has_made(NOW, other, 5, 6) && gaps.before(NOW, other, 6).is_none(),
                "{other:?}"
            );
        }
    }

    #[test]
    fn refused_batch_expires_after_five_seconds_or_when_appended() {
        let mut gaps = Gaps::default();
        let own = sequence("t", 0, 7, 0);
        gaps.refused(NOW, own, 5);
        gaps.refused(NOW.after_ms(3_000), own, 5);
        assert!(gaps.has_made(NOW.after_ms(7_999), own, 5, 6));
        assert!(!gaps.has_made(NOW.after_ms(8_000), own, 5, 6));
        assert!(gaps.refused.is_empty() && gaps.by_time.is_empty());
        gaps.refused(NOW.after_ms(9_000), own, i32::MAX);
        gaps.refused(NOW.after_ms(9_000), own, 2);
        gaps.appended(own, 1);
        assert_eq!(gaps.of(own).collect::<Vec<_>>(), [2], "sequences wrap");
    }

    #[test]
    fn new_refused_batch_evicts_the_oldest_at_the_limit() {
        let mut gaps = Gaps::default();
        let of = |producer: usize| sequence("t", 0, producer as i64, 0);
        (0..MAX_REFUSED + 10).for_each(|producer| gaps.refused(NOW, of(producer), 1));
        assert_eq!((gaps.refused.len(), gaps.by_time.len()), (MAX_REFUSED, MAX_REFUSED));
        assert!(!gaps.has_made(NOW, of(9), 1, 2) && gaps.has_made(NOW, of(10), 1, 2));

        // A batch that is refused again and again is remembered once, and the queue does not grow.
        (0..MAX_REFUSED + 10).for_each(|_| gaps.refused(NOW, of(0), 1));
        assert_eq!((gaps.refused.len(), gaps.by_time.len()), (1, MAX_REFUSED));
        assert!(gaps.has_made(NOW, of(0), 1, 2));
    }
}
