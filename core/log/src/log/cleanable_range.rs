//! Which part of a log can be compacted, and how much it needs that (Kafka:
//! `LogCleanerManager.cleanableOffsets`, `LogToClean`).

use quipu_protocol::ids::Offset;
use quipu_protocol::time::Timestamp;
use quipu_storage::ops::CleanedSegment;

use crate::log::Log;
use crate::log::tail::TailSpace;

/// The configs of a topic that decide when its logs are compacted.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CompactionRules {
    /// `min.cleanable.dirty.ratio`.
    pub min_dirty_ratio: f64,
    /// `min.compaction.lag.ms`.
    pub min_lag_ms: i64,
    /// `max.compaction.lag.ms`.
    pub max_lag_ms: i64,
}

/// The part of a log that can be compacted now.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Cleanable {
    /// The first offset that was not compacted yet.
    pub from: Offset,
    /// The exclusive end.
    pub below: Offset,
    /// The share of it in everything below its end, by size.
    pub dirty_ratio: f64,
}

impl Log {
    /// Returns the part of the log that is to be compacted, or `None` if that need not be done yet.
    ///
    /// It consists of closed segments. All of their records are committed, flushed here, and in no
    /// open transaction, so none of them can be truncated any more, and each has decided whether
    /// its key counts.
    pub fn cleanable(&self, rules: &CompactionRules, now: Timestamp) -> Option<Cleanable> {
        let from = self.compacted_below();
        // The segment after the end must have begun on disk: a truncation then never restores the
        // one before it.
        let settled = self.last_stable_offset().min(Offset(self.flushed.0 - 1));
        let mut clean = 0;
        let mut dirty = 0;
        let mut below = from;
        let mut oldest = None;

        for (span, end) in self.segments.closed().take_while(|(_, end)| *end <= settled) {
            if end <= from {
                clean += span.bytes;
                continue;
            }
            if span.max_timestamp.0 > now.0.saturating_sub(rules.min_lag_ms) && rules.min_lag_ms > 0
            {
                break;
            }

            oldest = oldest.or(Some(span.first_timestamp));
            dirty += span.bytes;
            below = end;
        }

        let dirty_ratio = dirty as f64 / (clean + dirty).max(1) as f64;
        let is_overdue = oldest.is_some_and(|oldest| {
            oldest.0 >= 0 && now.0.saturating_sub(oldest.0) > rules.max_lag_ms
        });
        let is_due = dirty > 0 && (is_overdue || dirty_ratio > rules.min_dirty_ratio);

        is_due.then_some(Cleanable { from, below, dirty_ratio })
    }

    /// Notes that the log is compacted below `to`.
    pub fn compacted(&mut self, to: Offset) {
        self.compacted_to = self.compacted_to.max(to);
    }

    /// Notes that a recovery point has stored that the log is compacted below `to`.
    pub fn compaction_kept(&mut self, to: Offset) {
        self.kept_compacted_to = to.min(self.compacted_to);
    }

    /// Notes that nothing from `to` on is compacted. Returns true if it counted as compacted
    /// before.
    pub fn limit_compacted(&mut self, to: Offset) -> bool {
        let is_lower = to < self.compacted_to;
        self.compacted_to = self.compacted_to.min(to);
        self.kept_compacted_to = self.kept_compacted_to.min(to);
        is_lower
    }

    /// Returns the first offset that was not compacted yet.
    pub fn compacted_to(&self) -> Offset {
        self.compacted_to
    }

    /// Returns the offset below which the log is compacted or deleted.
    pub fn compacted_below(&self) -> Offset {
        self.compacted_to.max(self.start)
    }

    /// Returns the offset below which the log is compacted or deleted, also after a crash.
    pub fn kept_compacted_below(&self) -> Offset {
        self.kept_compacted_to.max(self.kept_start)
    }

    /// Notes that compaction has put a new segment in the place of old ones, and drops its records
    /// from the tail. If the tail began inside the segment, the disk might have no batch between a
    /// reader's position and the tail, and the reader would never get further.
    pub fn replaced(&mut self, new: &CleanedSegment, space: &mut TailSpace) {
        self.segments.replace(new);
        self.tail.trim(new.end, space);
        self.transactions.evict(self.tail.start());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::roll_and_retention::RollParams;
    use crate::log::{AppendContext, Slice};
    use quipu_protocol::ids::LogId;
    use quipu_protocol::ids::LogRange;
    use quipu_protocol::record::BatchBuilder;
    use quipu_storage::ops::SegmentSpan;

    const RULES: CompactionRules =
        CompactionRules { min_dirty_ratio: 0.5, min_lag_ms: 0, max_lag_ms: i64::MAX };

    /// Returns a log with segments of two records each. The timestamps are the offsets.
    fn log(records: i64) -> Log {
        log_in(&mut TailSpace::new(0), records)
    }

    fn log_in(space: &mut TailSpace, records: i64) -> Log {
        let mut log = Log::empty(LogId::METADATA);
        for at in 0..records {
            if at % 2 == 0 {
                log.roll_next();
            }

            let mut builder = BatchBuilder::new();
            builder.push(Timestamp(at), Some(b"k"), Some(b"v"));
            let shape = RollParams { bytes: u64::MAX, age_ms: i64::MAX };
            let context = AppendContext {
                epoch: quipu_protocol::ids::LeaderEpoch(0),
                shape,
                at: Timestamp(at),
            };

            log.append(&mut builder.build(), &context, space);
        }

        log
    }

    fn part(log: &Log, rules: CompactionRules, now: i64) -> Option<(i64, i64)> {
        log.cleanable(&rules, Timestamp(now)).map(|part| (part.from.0, part.below.0))
    }

    #[test]
    fn only_closed_committed_and_flushed_segments_are_cleanable() {
        let mut log = log(8);
        assert_eq!(part(&log, RULES, 9), None);
        log.flushed_to(Offset(7));
        assert_eq!(part(&log, RULES, 9), None, "nothing is committed");

        for (high, below) in [(3, 2), (4, 4), (7, 6), (8, 6)] {
            log.raise_high(Offset(high));
            assert_eq!(part(&log, RULES, 9), Some((0, below)), "committed to {high}");
        }
    }

    #[test]
    fn log_is_compacted_again_once_enough_of_it_is_new() {
        let mut log = log(8);
        log.flushed_to(Offset(8));
        log.raise_high(Offset(8));
        log.compacted(Offset(4));
        assert_eq!(part(&log, RULES, 9), None, "a third is new");
        assert_eq!(part(&log, CompactionRules { min_dirty_ratio: 0.3, ..RULES }, 9), Some((4, 6)));
        assert_eq!(
            part(&log, CompactionRules { max_lag_ms: 4, ..RULES }, 9),
            Some((4, 6)),
            "it is overdue"
        );

        assert_eq!(part(&log, CompactionRules { max_lag_ms: 5, ..RULES }, 9), None);
        let young = CompactionRules { min_dirty_ratio: 0.3, min_lag_ms: 5, ..RULES };
        assert_eq!((part(&log, young, 9), part(&log, young, 10)), (None, Some((4, 6))));
    }

    #[test]
    fn merged_segment_replaces_those_that_are_left() {
        let span = SegmentSpan {
            base: Offset(0),
            bytes: 7,
            first_timestamp: Timestamp(1),
            max_timestamp: Timestamp(3),
        };

        let replaces = vec![(Offset(0), 1), (Offset(2), 1)];
        let new =
            CleanedSegment { span, generation: 3, replaces, end: Offset(4), has_aborted: false };
        for start in 0..5 {
            let mut space = TailSpace::new(0);
            let mut log = log_in(&mut space, 8);
            log.flushed_to(Offset(8));
            log.raise_high(Offset(8));
            log.raise_start(Offset(start));

            let before = log.segments().bytes();
            let each = log.segments().bytes()
                / if start < 2 {
                    4
                } else if start < 4 {
                    3
                } else {
                    2
                };

            log.replaced(&new, &mut space);
            let gone = if start < 2 {
                2 * each
            } else if start < 4 {
                each
            } else {
                0
            };

            let added = if start < 4 { 7 } else { 0 };
            assert_eq!(log.segments().bytes(), before - gone + added, "start {start}");
        }
    }

    #[test]
    fn compacted_records_are_read_from_disk() {
        let span = SegmentSpan {
            base: Offset(0),
            bytes: 7,
            first_timestamp: Timestamp(1),
            max_timestamp: Timestamp(3),
        };

        let new = CleanedSegment {
            span,
            generation: 3,
            replaces: vec![(Offset(0), 1)],
            end: Offset(4),
            has_aborted: false,
        };

        let mut space = TailSpace::new(0);
        let mut log = log_in(&mut space, 8);
        log.flushed_to(Offset(8));

        let range = |from| LogRange {
            log: LogId::METADATA,
            from: Offset(from),
            below: Offset(8),
            max_bytes: 1 << 20,
            at_least_one: true,
        };

        assert!(matches!(log.read(range(1)), Slice::Held(_)));
        log.replaced(&new, &mut space);
        assert_eq!(log.read(range(1)), Slice::OnDisk(LogRange { below: Offset(4), ..range(1) }));
        assert!(matches!(log.read(range(4)), Slice::Held(_)));
    }
}
