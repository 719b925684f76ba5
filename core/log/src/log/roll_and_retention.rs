//! Rolling and retention: decides from the sizes and timestamps of a log's segments when they are
//! full and when they expire.

use std::collections::{BTreeMap, VecDeque};

use quipu_protocol::capacity;
use quipu_protocol::ids::Offset;
use quipu_protocol::record::BatchHeader;
use quipu_protocol::record::control::is_marker;
use quipu_protocol::time::{ClockStep, Timestamp};
use quipu_storage::ops::{CleanedSegment, SegmentSpan, TruncatedSegment};

/// The limits at which a new segment is rolled (`segment.bytes`, `segment.ms`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RollParams {
    /// The largest size in bytes.
    pub bytes: u64,
    /// The longest time between the first record of a segment and a new one, in milliseconds. If
    /// records have no timestamps, the times of the writes count.
    pub age_ms: i64,
}

/// The retention limits of a log (`retention.ms`, `retention.bytes`); `None` for no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// The longest time since a segment's largest timestamp, in milliseconds. If its records have
    /// no timestamps, the time of its last write counts.
    pub age_ms: Option<i64>,
    /// The largest size of the log in bytes.
    pub bytes: Option<u64>,
    /// The least time since a segment's last write before it expires by age, in milliseconds.
    pub stay_ms: Option<i64>,
    /// The step of the clock that ages nothing.
    pub clock_step: ClockStep,
}

impl Retention {
    /// Returns whether records have expired by age, given their largest timestamp and the time of
    /// their last write.
    pub fn is_old(&self, newest: Timestamp, written_at: Timestamp, now: Timestamp) -> bool {
        let Some(age_ms) = self.age_ms else { return false };
        let is_old_at = |now: Timestamp| now.0.saturating_sub(newest.0) > age_ms;
        let stayed_ms = self.clock_step.passed_ms(written_at, now);

        // A timestamp may be from either side of a step. Records that have been here for the whole
        // retention are old in both cases.
        let is_old =
            is_old_at(self.clock_step.without(now)) || is_old_at(now) && stayed_ms > age_ms;
        is_old && self.stay_ms.is_none_or(|ms| stayed_ms >= ms)
    }
}

/// The segments of a log in order. The last one is the active segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segments {
    segments: Vec<Segment>,
    must_roll: bool,
    /// For each batch that is not flushed yet, the active segment before it. A truncation restores
    /// it.
    unflushed: VecDeque<Before>,
    /// A segment that has lost flushed batches, with the size that it keeps until the disk has
    /// reported the true one.
    unmeasured: Option<TruncatedSegment>,
}

/// The most markers of transactions in a segment, so that the list of its aborted transactions fits
/// into memory.
const MAX_MARKERS: u32 = 1 << 16;

/// A segment, with the times at which this broker began it and last wrote to it; -1 if not known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Segment {
    span: SegmentSpan,
    begun_at: Timestamp,
    written_at: Timestamp,
    /// The number of markers of transactions that were appended since the broker has started.
    markers: u32,
    /// Whether its size includes deleted records before its base offset.
    is_overstated: bool,
}

/// The state of the active segment before a batch was appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Before {
    batch: Offset,
    /// The log end offset before the batch. It is lower than the base offset of the batch if there
    /// is a gap.
    end: Offset,
    active: Segment,
    must_roll: bool,
}

const NONE: Timestamp = Timestamp(-1);
/// How far a timestamp must be ahead of the clock to count as wrong, in milliseconds.
const FUTURE_MS: i64 = 60_000;

impl Segments {
    /// Returns the segments of a new log: one empty segment.
    pub fn empty() -> Segments {
        Segments::begun_at(Offset(0))
    }

    /// Returns the segments of a new log that starts at this offset: one empty segment.
    pub fn begun_at(start: Offset) -> Segments {
        Segments {
            segments: vec![Segment::at(start)],
            must_roll: false,
            unflushed: VecDeque::new(),
            unmeasured: None,
        }
    }

    /// Returns the segments of a recovered log. `written` contains their last write times.
    pub fn recovered(spans: &[SegmentSpan], written: &BTreeMap<Offset, Timestamp>) -> Segments {
        assert!(!spans.is_empty(), "a log without a segment");
        let segment = |span: &SegmentSpan| {
            let written_at = written.get(&span.base).copied().unwrap_or(NONE);
            Segment {
                span: *span,
                begun_at: written_at,
                written_at,
                markers: 0,
                is_overstated: false,
            }
        };

        Segments {
            segments: spans.iter().map(segment).collect(),
            must_roll: false,
            unflushed: VecDeque::new(),
            unmeasured: None,
        }
    }

    /// Adds a batch with its size to a log that ends at `end`, to a new segment if the active one
    /// is full (Kafka: `LogSegment.shouldRoll`). Returns true if the disk must roll, unless its
    /// active segment is empty. The new one begins at `end`, even if there is a gap before the batch.
    pub fn append(
        &mut self,
        end: Offset,
        batch: &BatchHeader,
        size: u64,
        roll_params: RollParams,
        now: Timestamp,
    ) -> bool {
        let roll = self.is_full(batch, size, roll_params, now);
        let active = *self.active();
        let must_roll = self.must_roll;
        self.unflushed.push_back(Before { batch: batch.base_offset, end, active, must_roll });
        self.must_roll = false;

        if roll {
            self.segments.push(Segment::at(end));
        }

        let active = self.active_mut();
        if active.begun_at == NONE {
            active.begun_at = now;
        }

        active.written_at = now;
        active.markers += u32::from(is_marker(batch));
        let span = &mut active.span;

        if span.bytes == 0 {
            span.first_timestamp = batch.max_timestamp;
        }

        span.bytes += size;
        span.max_timestamp = span.max_timestamp.max(batch.max_timestamp);
        roll || must_roll
    }

    fn is_full(
        &self,
        batch: &BatchHeader,
        size: u64,
        roll_params: RollParams,
        now: Timestamp,
    ) -> bool {
        let Segment { span, begun_at, markers, .. } = self.active();
        if span.bytes == 0 {
            return false;
        }

        let (first, newest) = match (span.first_timestamp.0, batch.max_timestamp) {
            (..0, _) => (*begun_at, now),
            (0.., Timestamp(..0)) => (span.first_timestamp, now),
            (0.., newest) => (span.first_timestamp, newest),
        };

        let aged = first != NONE && newest.0.saturating_sub(first.0) > roll_params.age_ms;
        let too_far = batch.last_offset() - span.base > i64::from(i32::MAX);
        let large = span.bytes + size > roll_params.bytes;
        self.must_roll || aged || too_far || large || *markers >= MAX_MARKERS
    }

    /// Makes the next append roll a new segment, unless the active one is empty.
    pub fn roll_next(&mut self) {
        self.must_roll = true;
    }

    /// Replaces the active segment by an empty one, after all records of a log that ends at `end` were
    /// deleted. The disk does so only with its next checkpoint, so the next append asks for a roll too.
    pub fn drop_all(&mut self, end: Offset) {
        self.segments = vec![Segment::at(end)];
        self.must_roll = true;
    }

    /// Prepares the segments for a retention check.
    ///
    /// A write by a clock that was ahead must not keep old records until that time. An active segment
    /// that only its recent writes keep is rolled, or a trickle of old records would keep it until it
    /// is full.
    pub fn review_writes(&mut self, keep: Retention, now: Timestamp) {
        for segment in self.segments.iter_mut().filter(|it| it.span.max_timestamp.0 >= 0) {
            segment.written_at = segment.written_at.min(now);
        }

        let active = self.active();
        let is_overdue =
            active.span.bytes > 0 && keep.is_old(active.newest(), active.begun_at, now);
        self.must_roll |= is_overdue && keep.stay_ms.is_some();
    }

    /// Drops the saved states of batches below `to`, which are flushed now.
    pub fn flushed(&mut self, to: Offset) {
        while self.unflushed.pop_front_if(|before| before.batch < to).is_some() {}
        capacity::shrink(&mut self.unflushed);
    }

    /// Removes everything at or beyond `end`. For batches that were not flushed, the previous state
    /// is restored exactly. If a segment begins at `end` and existed before the truncated batches,
    /// it stays, empty. If flushed batches are truncated, the last segment keeps its old size until
    /// the disk reports the new one.
    pub fn truncate(&mut self, end: Offset) {
        let first = self.unflushed.partition_point(|before| before.batch < end);
        let cut = self.unflushed.drain(first..).next().filter(|cut| cut.end <= end);
        let newest = cut.map_or(end, |cut| cut.active.span.base);

        while self.segments.len() > 1 && self.active().span.base > newest {
            self.segments.pop();
        }

        let active = self.active_mut();
        match cut {
            Some(cut) if active.span.base == cut.active.span.base => *active = cut.active,
            // The segment before it has been trimmed meanwhile.
            Some(_) => *active = Segment::at(active.span.base),
            None if active.span.base == end => *active = Segment::at(end),
            None => {}
        }

        self.must_roll |= cut.is_some_and(|cut| cut.must_roll);
    }

    /// Notes that flushed batches were truncated at `end`. Only the disk knows the new size of the
    /// last segment.
    pub(super) fn await_size(&mut self, end: Offset) {
        let SegmentSpan { base, bytes, .. } = self.active().span;
        self.unmeasured = Some(TruncatedSegment { base, end, bytes }).filter(|_| bytes > 0);
    }

    /// Corrects the size of the segment that was truncated last.
    pub(super) fn correct_size(&mut self, found: TruncatedSegment) {
        let Some(assumed) = self.unmeasured.take_if(|it| it.end == found.end) else { return };
        let excess = assumed.bytes.saturating_sub(found.bytes);

        let saved = self.unflushed.iter_mut().map(|before| &mut before.active);
        for segment in saved.chain(&mut self.segments).filter(|it| it.span.base == found.base) {
            segment.span.bytes = segment.span.bytes.saturating_sub(excess);
        }
    }

    /// Returns an upper bound of the truncated bytes that the sizes still include.
    pub(super) fn most_excess(&self) -> u64 {
        self.unmeasured.map_or(0, |it| it.bytes)
    }

    /// Removes the segments that are entirely below `start`. The active segment stays.
    pub fn trim(&mut self, start: Offset) {
        let below = self.segments.windows(2).take_while(|w| w[1].span.base <= start).count();
        self.segments.drain(..below);
    }

    /// Returns the new log start offset according to the retention limits, or `None` if nothing
    /// expires, for a log that ends at `end` (Kafka: `UnifiedLog.deleteOldSegments`). By time, even
    /// the active segment can expire. By size, a segment expires if the segments after it are still
    /// at least as large as the limit; with a limit of 0, all segments expire.
    pub fn expired(&self, keep: Retention, now: Timestamp, end: Offset) -> Option<Offset> {
        self.expired_by(keep, now, end, Segment::newest)
    }

    /// Does the same for the local part of a tiered log. Its records stay in the remote storage, so a
    /// timestamp in the future keeps no segment on the disk.
    pub fn expired_locally(&self, keep: Retention, now: Timestamp, end: Offset) -> Option<Offset> {
        let newest = |segment: &Segment| match segment.written_at {
            _ if segment.newest().0 <= now.0.saturating_add(FUTURE_MS) => segment.newest(),
            NONE => Timestamp(0),
            written_at => written_at,
        };

        self.expired_by(keep, now, end, newest)
    }

    fn expired_by(
        &self,
        keep: Retention,
        now: Timestamp,
        end: Offset,
        newest: impl Fn(&Segment) -> Timestamp,
    ) -> Option<Offset> {
        let mut size = self.bytes();
        let mut start = None;
        for (i, segment) in self.segments.iter().enumerate() {
            let span = &segment.span;
            let newest = newest(segment);
            let old = newest != NONE && keep.is_old(newest, segment.written_at, now);
            let large = keep.bytes.is_some_and(|limit| size - span.bytes >= limit);
            if span.bytes == 0 || !(old || large) {
                break;
            }

            size -= span.bytes;
            start = Some(self.segments.get(i + 1).map_or(end, |next| next.span.base));
        }

        start
    }

    /// Returns the closed segments in order, each with the offset where the next one begins.
    pub fn closed(&self) -> impl Iterator<Item = (&SegmentSpan, Offset)> {
        self.segments.windows(2).map(|two| (&two[0].span, two[1].span.base))
    }

    /// Returns the base offsets of the segments that begin at or after `from`.
    pub fn bases_from(&self, from: Offset) -> impl Iterator<Item = Offset> {
        let first = self.segments.partition_point(|segment| segment.span.base < from);
        self.segments[first..].iter().map(|segment| segment.span.base)
    }

    /// Lets the first segment begin at `base` at the earliest. It keeps its size.
    pub(super) fn begin_at(&mut self, base: Offset) {
        let first = self.segments[0].span.base;
        let saved = self.unflushed.iter_mut().map(|before| &mut before.active);

        for segment in saved.chain(self.segments.first_mut()).filter(|it| it.span.base == first) {
            segment.span.base = first.max(base);
            segment.is_overstated |= base > first;
        }
    }

    /// Puts a compacted segment in the place of those that it was written from, unless they have
    /// been trimmed.
    pub fn replace(&mut self, new: &CleanedSegment) {
        let from = self.segments.partition_point(|s| s.span.base < new.span.base);
        let to = self.segments.partition_point(|s| s.span.base < new.end);
        let Some(last) = self.segments[from..to].last() else { return };

        // Without timestamps, retention goes by the time of the last write, which was not that of
        // the compaction.
        let written_at = last.written_at.max(last.span.max_timestamp);
        let segment = Segment { span: new.span, written_at, ..*last };
        self.segments.splice(from..to, [segment]);
    }

    /// Returns the greatest timestamp of all records, or -1.
    pub fn max_timestamp(&self) -> Timestamp {
        self.segments.iter().map(|segment| segment.span.max_timestamp).fold(NONE, Ord::max)
    }

    /// Returns the total size of all segments in bytes.
    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|s| s.span.bytes).sum()
    }

    /// Returns the size of the segments that have no record before `from`, in bytes.
    pub fn bytes_from(&self, from: Offset) -> u64 {
        let counts = |segment: &&Segment| segment.span.base >= from && !segment.is_overstated;
        self.segments.iter().filter(counts).map(|s| s.span.bytes).sum()
    }

    /// Returns an upper bound of the bytes from `from` on, or `enough` if that is less.
    pub fn most_bytes_from(&self, from: Offset, enough: u64) -> u64 {
        let first = self.segments.partition_point(|segment| segment.span.base <= from);
        let mut bytes = 0;

        for segment in &self.segments[first.saturating_sub(1)..] {
            bytes += segment.span.bytes;
            if bytes >= enough {
                return enough;
            }
        }
        bytes
    }

    pub(super) fn active_span(&self) -> &SegmentSpan {
        &self.active().span
    }

    fn active(&self) -> &Segment {
        self.segments.last().expect("a log has a segment")
    }

    fn active_mut(&mut self) -> &mut Segment {
        self.segments.last_mut().expect("a log has a segment")
    }
}

impl Segment {
    /// Returns the time from which its age counts, or -1.
    fn newest(&self) -> Timestamp {
        if self.span.max_timestamp.0 >= 0 { self.span.max_timestamp } else { self.written_at }
    }

    /// Returns an empty segment.
    fn at(base: Offset) -> Segment {
        let span = SegmentSpan { base, bytes: 0, first_timestamp: NONE, max_timestamp: NONE };
        Segment { span, begun_at: NONE, written_at: NONE, markers: 0, is_overstated: false }
    }
}

#[cfg(test)]
mod tests;
