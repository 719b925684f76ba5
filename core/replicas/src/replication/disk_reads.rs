//! The reads from disk for one answer to a follower.
//!
//! The size of a range is not known before it is read. So the partitions are read a few at a time,
//! each with a share of the room that is left, until the answer is full or has waited for long
//! enough. The others go first in the next answer.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use quipu_log::replica::leader_parked_fetches::LEFT_TO_CATCH_UP;
use quipu_log::replica::messages::{FetchResult, PartitionAnswer, ReplicaAnswer};
use quipu_protocol::ids::{BrokerId, LogId, LogRange};
use quipu_protocol::record::Batch;
use quipu_protocol::time::Instant;
use quipu_step::peer::message::Carried;

/// The room in an answer that a read takes while its size is not known. It bounds the reads of one
/// answer.
pub(crate) const EXPECTED_BYTES: usize = 4 << 10;

/// The time after which an answer begins no further read. The records that it has from memory wait
/// for it.
pub(crate) const LONGEST: Duration = Duration::from_millis(100);

/// The most concurrent reads for in-sync partitions, and as many for the others.
const READS_AT_ONCE: usize = 4;

/// A range that an answer needs from the disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PlannedRead {
    pub(crate) range: LogRange,
    pub(crate) in_sync: bool,
    /// The bytes that are reserved from the leader's quota. What is read may be less.
    pub(crate) reserved: Option<usize>,
}

/// An answer to a follower whose records are still being read.
#[derive(Debug)]
pub(crate) struct Reading {
    pub(crate) to: BrokerId,
    pub(crate) answer: ReplicaAnswer<Carried>,
    /// The partitions for which the answer had no room or time left.
    pub(crate) unserved: BTreeSet<LogId>,
    /// The bytes that are reserved from the leader's quota, and not settled yet.
    pub(crate) reserved: BTreeMap<LogId, usize>,
    /// The place of each partition in the answer.
    slots: BTreeMap<LogId, usize>,
    /// The partitions that are in sync, and those that catch up. Neither can keep the other from
    /// being served.
    queues: [ReadQueue; 2],
    until: Instant,
}

/// Reads that share a part of an answer.
#[derive(Debug, Default)]
struct ReadQueue {
    waiting: VecDeque<LogRange>,
    /// The reads that are under way, with the most bytes of each.
    under_way: BTreeMap<LogId, usize>,
    room: usize,
    has_records: bool,
    has_begun: bool,
}

impl Reading {
    /// Plans the reads of an answer that may have `max_bytes` of records. After `until`, no further
    /// one begins.
    pub(crate) fn new(
        to: BrokerId,
        answer: ReplicaAnswer<Carried>,
        reads: &[PlannedRead],
        max_bytes: usize,
        until: Instant,
    ) -> Reading {
        let held: usize = answer.partitions.iter().map(|(_, slot)| record_bytes(slot)).sum();
        let room = max_bytes.saturating_sub(held);

        let queue = |in_sync| {
            let ranges = reads.iter().filter(|read| read.in_sync == in_sync).map(|read| read.range);
            ReadQueue { waiting: ranges.collect(), ..ReadQueue::default() }
        };
        let mut in_sync = queue(true);
        let mut behind = queue(false);

        behind.room = match (in_sync.waiting.is_empty(), behind.waiting.is_empty()) {
            (true, _) => room,
            (false, true) => 0,
            (false, false) => room.min(max_bytes / LEFT_TO_CATCH_UP),
        };
        in_sync.room = room - behind.room;

        Reading {
            to,
            unserved: BTreeSet::new(),
            reserved: reads
                .iter()
                .filter_map(|read| Some((read.range.log, read.reserved?)))
                .collect(),
            slots: answer.partitions.iter().enumerate().map(|(at, (log, _))| (*log, at)).collect(),
            answer,
            queues: [in_sync, behind],
            until,
        }
    }

    /// Returns the next read to begin, if one may.
    pub(crate) fn next_read(&mut self, now: Instant) -> Option<LogRange> {
        let is_late = now >= self.until;

        self.queues.iter_mut().find_map(|queue| queue.next_read(is_late, &mut self.unserved))
    }

    /// Ends a read that has found so many bytes. Returns whether they fit into the answer.
    pub(crate) fn end_read(&mut self, log: LogId, bytes: usize) -> bool {
        let queue = self.queues.iter_mut().find(|queue| queue.under_way.contains_key(&log));
        let queue = queue.expect("only a read that has begun ends");
        queue.under_way.remove(&log);

        // Every read returns a whole batch at least, however little room it was given.
        if queue.room == 0 && queue.has_records && bytes > 0 {
            self.unserved.insert(log);
            return false;
        }

        queue.room = queue.room.saturating_sub(bytes);
        queue.has_records |= bytes > 0;
        true
    }

    /// Returns the answer for a partition.
    pub(crate) fn slot(&mut self, log: LogId) -> &mut PartitionAnswer<Carried> {
        &mut self.answer.partitions[self.slots[&log]].1
    }

    /// Returns whether the answer can be sent.
    pub(crate) fn is_complete(&self) -> bool {
        self.queues.iter().all(|queue| queue.waiting.is_empty() && queue.under_way.is_empty())
    }
}

impl ReadQueue {
    fn next_read(&mut self, is_late: bool, unserved: &mut BTreeSet<LogId>) -> Option<LogRange> {
        if self.has_begun && (is_late || self.room == 0) {
            unserved.extend(self.waiting.drain(..).map(|range| range.log));
        }

        let free = self.room.saturating_sub(self.under_way.values().sum());
        let sharers = self.waiting.len().min(READS_AT_ONCE - self.under_way.len());
        if sharers == 0 || free == 0 && self.has_begun {
            return None;
        }

        let range = self.waiting.pop_front()?;
        let max_bytes = range.max_bytes.min(free.div_ceil(sharers));
        self.under_way.insert(range.log, max_bytes);
        self.has_begun = true;

        Some(LogRange { max_bytes, ..range })
    }
}

fn record_bytes(answer: &PartitionAnswer<Carried>) -> usize {
    match &answer.news {
        FetchResult::Records { records, .. } => records.batches.iter().map(Batch::size).sum(),
        FetchResult::Diverging(..) | FetchResult::Restart(_) | FetchResult::Refused(_) => 0,
    }
}

#[cfg(test)]
mod tests {
    use quipu_log::replica::messages::Incarnation;
    use quipu_protocol::ids::{Offset, TopicId};

    use super::*;

    const LATE: Instant = Instant(100);

    /// Returns the reads of an answer of 4,000 bytes, for so many partitions in sync and so many
    /// behind.
    fn reading(in_sync: i32, behind: i32) -> Reading {
        let read = |partition| {
            let log = LogId { topic: TopicId([1; 16]), partition };
            let range = LogRange {
                log,
                from: Offset(0),
                below: Offset(9),
                max_bytes: 4000,
                at_least_one: true,
            };

            PlannedRead { range, in_sync: partition < in_sync, reserved: None }
        };
        let reads: Vec<PlannedRead> = (0..in_sync + behind).map(read).collect();
        let answer = ReplicaAnswer {
            correlation: 1,
            incarnation: Incarnation(1),
            resync: false,
            partitions: Vec::new(),
            number: None,
        };

        Reading::new(BrokerId(2), answer, &reads, 4000, LATE)
    }

    /// Runs all reads, each of which finds `size(range)` bytes. Returns the partitions and sizes
    /// that fit.
    fn run(
        reading: &mut Reading,
        now: Instant,
        size: impl Fn(&LogRange) -> usize,
    ) -> Vec<(i32, usize)> {
        let mut under_way = VecDeque::new();
        let mut served = Vec::new();

        loop {
            under_way.extend(std::iter::from_fn(|| reading.next_read(now)));
            assert!(under_way.len() <= 2 * READS_AT_ONCE);

            let Some(range) = under_way.pop_front() else { break };
            if reading.end_read(range.log, size(&range)) {
                served.push((range.log.partition, size(&range)));
            }
        }

        assert!(reading.is_complete());
        served
    }

    #[test]
    fn small_ranges_of_many_partitions_share_one_answer() {
        assert_eq!(run(&mut reading(0, 300), Instant(0), |_| 10).len(), 300);
    }

    #[test]
    fn single_partition_gets_the_whole_answer() {
        assert_eq!(run(&mut reading(0, 1), Instant(0), |range| range.max_bytes), [(0, 4000)]);
    }

    #[test]
    fn oversized_batches_do_not_add_up() {
        let mut reading = reading(0, 10);

        assert_eq!(run(&mut reading, Instant(0), |_| 1_000_000), [(0, 1_000_000)]);
        assert_eq!(reading.unserved.len(), 9);
    }

    #[test]
    fn partitions_that_catch_up_keep_a_quarter() {
        let served = run(&mut reading(10, 10), Instant(0), |range| range.max_bytes);
        let bytes = |in_sync| -> usize {
            served
                .iter()
                .filter(|(partition, _)| (*partition < 10) == in_sync)
                .map(|(_, bytes)| bytes)
                .sum()
        };

        assert_eq!((bytes(true), bytes(false)), (3000, 1000));
    }

    #[test]
    fn late_answer_still_serves_one_partition_of_each_kind() {
        assert_eq!(run(&mut reading(10, 10), LATE, |_| 10), [(0, 10), (10, 10)]);
    }
}
