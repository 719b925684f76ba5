//! The state of one log in memory: its offsets, epochs, segments, producers and hot tail. The
//! records themselves are on disk.
//!
//! `start <= stable <= high <= end` and `flushed <= end`, always. `end` moves when the machine
//! appends, `flushed` when the disk has synced, `high` when every in-sync replica has flushed.

pub mod cleanable_range;
mod committed_bytes;
pub mod epochs;
mod last_stable_offset;
#[cfg(test)]
mod property_tests;
pub mod roll_and_retention;
pub mod tail;
mod tail_memory;
/// The error for a replicated batch that does not continue the log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{log:?} ends at {end} in epoch {epoch}; a batch at {batch_offset} of epoch {batch_epoch} \
     does not follow that"
)]
pub struct OutOfSequence {
    log: LogId,
    end: Offset,
    epoch: LeaderEpoch,
    batch_offset: Offset,
    batch_epoch: LeaderEpoch,
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod transaction_tests;
pub mod transactions;

use quipu_protocol::ids::{LeaderEpoch, LogId, LogRange, Offset};
use quipu_protocol::producer_state::ProducerTable;
use quipu_protocol::record::Batch;
use quipu_protocol::time::Timestamp;
use quipu_storage::ops::{RecoveredLog, TruncatedSegment};

use crate::log::committed_bytes::CommittedBytes;
use crate::log::epochs::Epochs;
use crate::log::roll_and_retention::{Retention, RollParams, Segments};
use crate::log::tail::{Tail, TailSpace};
use crate::log::transactions::Transactions;

/// A log. The module's documentation explains its offsets.
#[derive(Debug)]
pub struct Log {
    id: LogId,
    start: Offset,
    high: Offset,
    flushed: Offset,
    end: Offset,
    epochs: Epochs,
    segments: Segments,
    committed_bytes: CommittedBytes,
    producers: ProducerTable,
    transactions: Transactions,
    tail: Tail,
    /// The number of truncations and restarts. A disk operation that was sent before a truncation
    /// says nothing about records appended after it.
    truncations: u64,
    /// The durable log start offset. After a crash, the log starts at this offset or a later one.
    kept_start: Offset,
    /// The first offset that was not compacted yet.
    compacted_to: Offset,
    /// The same offset after a crash, or a lower one.
    kept_compacted_to: Offset,
}

/// The result of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// The log end offset before the append. It is the offset of the first record, unless the
    /// leader of this log has removed batches there.
    pub base: Offset,
    /// The offset after the last record, which is the new log end offset.
    pub end: Offset,
    /// Whether the batch begins a new segment.
    pub roll: bool,
}

/// The result of a read: records in memory, or their place on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Slice {
    /// There are no records between the offset and the limit.
    Empty,
    /// Whole batches from the hot tail.
    Held(Vec<bytes::Bytes>),
    /// The records are on disk.
    OnDisk(LogRange),
}

/// The result of a read for another broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ForReplica {
    /// Whole batches, shared with the hot tail; empty at the end of the log.
    Held(Vec<Batch>),
    /// The records are on disk.
    OnDisk(LogRange),
}

impl Log {
    /// Creates an empty log at offset 0.
    pub fn empty(id: LogId) -> Log {
        Log {
            id,
            start: Offset(0),
            high: Offset(0),
            flushed: Offset(0),
            end: Offset(0),
            epochs: Epochs::default(),
            segments: Segments::empty(),
            committed_bytes: CommittedBytes::default(),
            producers: ProducerTable::default(),
            transactions: Transactions::default(),
            tail: Tail::new(Offset(0)),
            truncations: 0,
            kept_start: Offset(0),
            compacted_to: Offset(0),
            kept_compacted_to: Offset(0),
        }
    }

    /// Creates an empty log that starts at `start` and replaces another log (Kafka:
    /// `truncateFullyAndStartAt`). Nothing of it is flushed until [`Log::flushed_to`] is called
    /// with `start`: before that, the disk may still come back with the old log.
    pub fn begun_at(id: LogId, start: Offset) -> Log {
        Log {
            start,
            high: start,
            end: start,
            segments: Segments::begun_at(start),
            tail: Tail::new(start),
            ..Log::empty(id)
        }
    }

    /// Creates a log from the result of recovery. Everything in it is flushed. The replica
    /// determines the high watermark later.
    pub fn recovered(found: &RecoveredLog) -> Log {
        let log = Log {
            id: found.log,
            start: found.start,
            high: found.start,
            flushed: found.end,
            end: found.end,
            epochs: Epochs::new(found.epochs.clone()),
            segments: Segments::recovered(&found.segments, &found.written),
            committed_bytes: CommittedBytes::default(),
            producers: found.producers.clone(),
            transactions: Transactions::recovered(&found.producers),
            tail: Tail::new(found.end),
            truncations: 0,
            kept_start: found.start,
            compacted_to: found.compacted_to,
            kept_compacted_to: found.compacted_to,
        };

        log.assert_marks();
        log
    }

    /// Appends a batch as the leader: gives it the next offsets and the leader epoch. The caller
    /// writes it to disk.
    pub fn append(
        &mut self,
        batch: &mut Batch,
        context: &AppendContext,
        space: &mut TailSpace,
    ) -> Appended {
        let base = self.end;
        batch.stamp(base, context.epoch);
        let header = *batch.header();
        assert!(
            header.last_offset_delta >= 0 && header.count > 0,
            "an empty batch reached the log {:?}",
            self.id
        );

        self.take_in(batch, context, space)
    }

    /// Appends a batch as a follower, with the offsets and epoch that the leader has given it. The
    /// caller writes it to disk. There may be a gap before the batch, and it may lack records:
    /// compaction on the leader has removed them.
    ///
    /// # Errors
    /// The batch does not follow the end of this log. Nothing has changed.
    pub fn follow(
        &mut self,
        batch: &Batch,
        roll_params: RollParams,
        at: Timestamp,
        space: &mut TailSpace,
    ) -> Result<Appended, OutOfSequence> {
        let header = batch.header();
        let newest = self.epochs.last().map_or(LeaderEpoch(-1), |last| last.epoch);
        if !header.follows(self.end, newest) || header.count < 0 || header.last_offset_delta < 0 {
            return Err(OutOfSequence {
                log: self.id,
                end: self.end,
                epoch: newest,
                batch_offset: header.base_offset,
                batch_epoch: header.leader_epoch,
            });
        }

        let context = AppendContext { epoch: header.leader_epoch, shape: roll_params, at };
        let appended = self.take_in(batch, &context, space);

        // Only reads from disk leave out what consumers must not get of compacted batches.
        if header.lacks_records() {
            self.clear_tail(space);
        }
        Ok(appended)
    }

    fn take_in(
        &mut self,
        batch: &Batch,
        context: &AppendContext,
        space: &mut TailSpace,
    ) -> Appended {
        let base = self.end;
        let header = *batch.header();
        let roll =
            self.segments.append(base, &header, batch.size() as u64, context.shape, context.at);

        // A start may have found only deleted records in the segment that this append has closed.
        self.segments.trim(self.start);
        self.epochs.assign(context.epoch, base);
        self.producers.append(&header, context.at);
        self.note_transaction(batch, context.at);

        // Batches above the high watermark may be truncated, whether flushed or not.
        self.producers.settle(header.producer_id, self.high.min(self.flushed));
        self.tail.push(self.id, batch, space);
        self.end = header.next_offset();
        self.assert_marks();
        Appended { base, end: self.end, roll }
    }

    /// Notes that the disk has synced everything below `to`.
    pub fn flushed_to(&mut self, to: Offset) {
        assert!(to <= self.end, "{:?}: flushed {to} beyond the end {}", self.id, self.end);
        if self.flushed < self.start && self.start <= to {
            // The restart of the log is now on disk.
            self.kept_start = self.start;
        }

        self.flushed = self.flushed.max(to);
        self.segments.flushed(to);
        self.assert_marks();
    }

    /// Raises the high watermark: every in-sync replica has flushed everything below `to`. Returns
    /// true if it moved.
    pub fn raise_high(&mut self, to: Offset) -> bool {
        assert!(to <= self.end, "{:?}: high watermark {to} beyond the end {}", self.id, self.end);
        let moved = to > self.high;
        self.high = self.high.max(to);
        self.committed_bytes.note(&self.segments, self.high, self.end);
        self.transactions.committed(self.high);
        self.assert_marks();
        moved
    }

    /// Returns limits under which only committed bytes make older segments expire.
    pub fn counting_committed(&self, keep: Retention) -> Retention {
        let uncommitted =
            self.committed_bytes.most_uncommitted(&self.segments, self.high, self.end);
        let uncounted = uncommitted + self.segments.most_excess();

        Retention { bytes: keep.bytes.map(|limit| limit.saturating_add(uncounted)), ..keep }
    }

    /// Truncates the log to `to`, for example after the disk has refused an append. `to` must not
    /// be below the high watermark.
    pub fn truncate(&mut self, to: Offset, space: &mut TailSpace) {
        assert!(
            self.high <= to && to <= self.end,
            "{:?}: cut to {to} below the high watermark {}",
            self.id,
            self.high
        );

        self.segments.truncate(to);
        if to < self.flushed {
            self.segments.await_size(to);
        }

        self.end = to;
        self.flushed = self.flushed.min(to);
        self.limit_compacted(to);
        self.epochs.truncate(to);
        self.committed_bytes = CommittedBytes::default();
        self.producers.truncate(to);
        self.transactions.truncate(to, &self.producers, self.high);
        self.tail.truncate(to, space);
        self.truncations += 1;
        self.assert_marks();
    }

    /// Notes the size that a truncation has left a segment on the disk.
    pub fn segment_truncated(&mut self, found: TruncatedSegment) {
        self.segments.correct_size(found);
        self.committed_bytes = CommittedBytes::default();
    }

    /// Removes everything and restarts the log, empty, at `at` (Kafka: `truncateFullyAndStartAt`).
    /// `epoch` is the leader epoch of the records before `at`, if known.
    ///
    /// Everything below `at` counts as committed: the offset comes from the leader's log start
    /// offset or from a snapshot, and neither is beyond the high watermark. Nothing of the new log
    /// is flushed until [`Log::flushed_to`] is called. Until then the disk may come back with the
    /// old log, and operations that were sent to the disk before the restart say nothing about the
    /// new log.
    pub fn restart(&mut self, at: Offset, epoch: Option<LeaderEpoch>, space: &mut TailSpace) {
        self.tail.clear(at, space);
        // After a crash, the disk has either the old log or the new one.
        let truncations = self.truncations + 1;
        let kept_start = self.kept_start.min(at);
        *self = Log { truncations, kept_start, ..Log::begun_at(self.id, at) };

        if let Some(epoch) = epoch {
            self.epochs.assign(epoch, at);
        }
        self.assert_marks();
    }

    /// Moves the log start offset forward, for retention or DeleteRecords. Returns true if it
    /// moved.
    pub fn raise_start(&mut self, to: Offset) -> bool {
        assert!(
            to <= self.high,
            "{:?}: start {to} beyond the high watermark {}",
            self.id,
            self.high
        );
        if to <= self.start {
            return false;
        }

        self.start = to;
        self.epochs.trim(to);
        self.segments.trim(to);
        self.assert_marks();
        true
    }

    /// Drops the active segment if all records are deleted. Returns true if it had any.
    pub fn drop_emptied_segment(&mut self) -> bool {
        let is_emptied = self.start == self.end && self.segments.active_span().bytes > 0;
        if is_emptied {
            self.segments.drop_all(self.end);
            self.committed_bytes = CommittedBytes::default();
        }
        is_emptied
    }

    /// Returns the offset below which committed records expire under these limits, if any segment does.
    pub fn expire(&mut self, keep: Retention, now: Timestamp) -> Option<Offset> {
        self.segments.review_writes(keep, now);
        let expired = self.segments.expired(self.counting_committed(keep), now, self.end)?;

        Some(expired.min(self.high))
    }

    /// Notes that the files no longer have the deleted records below `base`.
    pub fn skip_deleted_below(&mut self, base: Offset) {
        self.segments.begin_at(base.min(self.start));
    }

    /// Notes that the log start offset `to` is durable. It may belong to the log before a restart,
    /// so an offset beyond the current start does not count.
    pub fn start_kept(&mut self, to: Offset) {
        self.kept_start = self.kept_start.max(to.min(self.start));
    }

    /// Returns the records between `range.from` and `range.below`, or their place on disk.
    pub fn read(&self, range: LogRange) -> Slice {
        assert!(
            range.below <= self.flushed,
            "{:?}: read up to {}, flushed is {}",
            self.id,
            range.below,
            self.flushed
        );
        if range.from >= range.below {
            return Slice::Empty;
        }

        if range.from < self.tail.start() {
            return Slice::OnDisk(LogRange { below: range.below.min(self.tail.start()), ..range });
        }

        match self.tail.read(&range) {
            chunks if chunks.is_empty() => Slice::Empty,
            chunks => Slice::Held(chunks),
        }
    }

    /// Returns whether a range in memory has more batches than fit into it.
    pub fn held_exceeds(&self, range: &LogRange) -> bool {
        self.tail.exceeds(range)
    }

    /// Returns an upper bound of the bytes from `from` on, or `enough` if that is less. The size of
    /// records that are only in the remote storage is not known.
    pub fn most_bytes_from(&self, from: Offset, enough: usize) -> usize {
        match from < self.start {
            true => enough,
            false => self.segments.most_bytes_from(from, enough as u64) as usize,
        }
    }

    /// Returns the batches of a range, or `None` if they are on disk.
    pub fn held_batches(&self, range: &LogRange) -> Option<Vec<Batch>> {
        (range.from >= self.tail.start()).then(|| self.tail.batches(range))
    }

    /// Returns true if there are records for another broker that replicates this log from `from`
    /// on.
    pub fn has_for_replica(&self, from: Offset) -> bool {
        // Unflushed batches that have left the tail can be read once they are flushed.
        from < self.end && (from >= self.tail.start() || from < self.flushed)
    }

    /// Returns about `max_bytes` of records for another broker that replicates this log from `from`
    /// on. They may include records that are not flushed here yet.
    pub fn read_for_replica(&self, from: Offset, max_bytes: usize) -> ForReplica {
        let range = LogRange { log: self.id, from, below: self.end, max_bytes, at_least_one: true };
        if from >= self.tail.start() {
            return ForReplica::Held(self.tail.batches(&range));
        }

        // Unflushed batches that have left the tail can be read once they are flushed.
        let below = self.flushed.min(self.tail.start());
        if from >= below {
            ForReplica::Held(Vec::new())
        } else {
            ForReplica::OnDisk(LogRange { below, ..range })
        }
    }

    /// Drops the batch at `base` from the tail, if it is the oldest one there.
    pub fn evict(&mut self, base: Offset, space: &mut TailSpace) {
        self.tail.evict(base, space);
        self.transactions.evict(self.tail.start());
    }

    /// Drops the part of the tail that is below the log start offset.
    pub fn trim_tail(&mut self, space: &mut TailSpace) {
        self.tail.trim(self.start, space);
        self.transactions.evict(self.tail.start());
    }

    /// Drops the whole tail. Its records are read from disk from now on.
    pub fn clear_tail(&mut self, space: &mut TailSpace) {
        self.tail.clear(self.end, space);
        self.transactions.evict(self.tail.start());
    }

    /// Returns the id of the log.
    pub fn id(&self) -> LogId {
        self.id
    }

    /// Returns the log start offset: the first offset that can be read.
    pub fn start(&self) -> Offset {
        self.start
    }

    /// Returns the durable log start offset. After a crash, the log starts at this offset or a
    /// later one. It is behind [`Log::start`] until the next checkpoint.
    pub fn kept_start(&self) -> Offset {
        self.kept_start
    }

    /// Returns the high watermark.
    pub fn high_watermark(&self) -> Offset {
        self.high
    }

    /// Returns the offset below which this broker's disk has synced everything.
    pub fn flushed(&self) -> Offset {
        self.flushed
    }

    /// Returns the log end offset.
    pub fn end(&self) -> Offset {
        self.end
    }

    /// Returns the number of truncations and restarts.
    pub fn truncations(&self) -> u64 {
        self.truncations
    }

    /// Returns the leader epochs.
    pub fn epochs(&self) -> &Epochs {
        &self.epochs
    }

    /// Returns the segments.
    pub fn segments(&self) -> &Segments {
        &self.segments
    }

    /// Returns the producers.
    pub fn producers(&self) -> &ProducerTable {
        &self.producers
    }

    /// Sets the producers of a log that has just restarted to those of the records before it.
    pub fn inherit_producers(&mut self, mut producers: ProducerTable) {
        if self.start == self.end {
            producers.truncate(self.start);
            self.producers = producers;
        }
    }

    /// Removes producers that were last active before `before`. Returns their number.
    pub fn expire_producers(&mut self, before: Timestamp) -> usize {
        self.producers.expire(before)
    }

    /// Makes the next append roll a new segment.
    pub fn roll_next(&mut self) {
        self.segments.roll_next();
    }

    fn assert_marks(&self) {
        let start = self.start;
        let stable = self.last_stable_offset();
        let high = self.high;
        let flushed = self.flushed;
        let end = self.end;

        assert!(
            start <= stable && stable <= high && high <= end && flushed <= end,
            "{:?}: start {start}, stable {stable}, high {high}, flushed {flushed}, end {end}",
            self.id
        );
    }
}

/// The parameters of an append.
#[derive(Clone, Copy, Debug)]
pub struct AppendContext {
    /// The leader epoch.
    pub epoch: LeaderEpoch,
    /// The limits at which a new segment is rolled.
    pub shape: RollParams,
    /// The wall clock time.
    pub at: Timestamp,
}
