//! The broker's end of a lane: it knows what a completed operation has made durable.

use std::collections::VecDeque;

use quipu_protocol::ids::{LaneId, LogId, Offset, WriteSequence};
use quipu_protocol::time::Instant;
use quipu_step::interface::Effect;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::{StoreOp, Stored};

/// The number of operations for which an idle lane keeps room. A follower that catches up has many
/// more.
const KEPT_OPERATIONS: usize = 512;

/// The operations under way in one lane, in order.
#[derive(Debug)]
pub struct Lane<W> {
    id: LaneId,
    /// The last operation that was sent.
    sent: WriteSequence,
    /// Whether any operation was sent after the last checkpoint.
    has_changes: bool,
    /// Since when the lane has had operations and completed none.
    busy_since: Option<Instant>,
    appends: VecDeque<Append>,
    waits: VecDeque<(WriteSequence, Waiter<W>)>,
    /// The log start offsets that no checkpoint has stored yet.
    trims: VecDeque<(WriteSequence, LogId, Offset)>,
    checkpoints: VecDeque<WriteSequence>,
    queued: Backlog,
    /// The queued bytes that came from leaders, and those among them for in-sync replicas.
    pub(crate) fetched: Backlog,
    pub(crate) fetched_in_sync: Backlog,
    /// True once its directory is offline. It gets no more operations, and its results are ignored.
    pub(crate) is_offline: bool,
}

/// An append, restart or truncation of a log that is under way.
#[derive(Clone, Copy, Debug)]
pub struct Append {
    mark: WriteSequence,
    /// The log.
    pub log: LogId,
    /// The log end offset after the operation.
    pub end: Offset,
    /// How often the log had been truncated: an append from before a truncation says nothing about
    /// the log after it.
    pub truncations: u64,
}

/// What waits for an operation that is not an append.
#[derive(Clone, Copy, Debug)]
pub enum Waiter<W> {
    /// The caller that has sent it.
    Caller(W),
    /// One of several lanes that a caller waits for. The mark is that of the first operation.
    Barrier(WriteSequence),
}

impl<W> Lane<W> {
    /// Creates a lane. The start may have found no room for the recovery point of its partitions.
    pub(crate) fn new(id: LaneId, has_records: bool) -> Lane<W> {
        Lane {
            id,
            sent: WriteSequence::default(),
            has_changes: has_records,
            busy_since: None,
            appends: VecDeque::new(),
            waits: VecDeque::new(),
            trims: VecDeque::new(),
            checkpoints: VecDeque::new(),
            queued: Backlog::default(),
            fetched: Backlog::default(),
            fetched_in_sync: Backlog::default(),
            is_offline: false,
        }
    }

    pub(crate) fn send(&mut self, step: &mut StepContext, mark: WriteSequence, op: StoreOp) {
        if self.admit(step.now.mono, mark, &op) {
            step.emit(Effect::Store { lane: self.id, mark, op });
        }
    }

    /// Sends an operation on a log that is placed in another directory.
    pub(crate) fn send_copy(&mut self, step: &mut StepContext, mark: WriteSequence, op: StoreOp) {
        if self.admit(step.now.mono, mark, &op) {
            step.emit(Effect::StoreCopy { lane: self.id, mark, op });
        }
    }

    /// Counts an operation. Returns false if the lane is offline.
    fn admit(&mut self, now: Instant, mark: WriteSequence, op: &StoreOp) -> bool {
        if self.is_offline {
            return false;
        }

        self.sent = mark;
        self.busy_since.get_or_insert(now);
        self.queued.add(mark, op.weight());

        self.has_changes = !matches!(op, StoreOp::Checkpoint { .. });
        if !self.has_changes {
            self.checkpoints.push_back(mark);
        }
        true
    }

    /// Takes the lane offline. Returns what has waited for its operations.
    pub(crate) fn take_offline(&mut self) -> impl Iterator<Item = Waiter<W>> + use<W> {
        let offline = Lane { is_offline: true, ..Lane::new(self.id, false) };

        std::mem::replace(self, offline).waits.into_iter().map(|(_, who)| who)
    }

    /// Notes where a log ends after the operation that was sent last.
    pub(crate) fn note_append(&mut self, log: LogId, end: Offset, truncations: u64) {
        if !self.is_offline {
            self.appends.push_back(Append { mark: self.sent, log, end, truncations });
        }
    }

    /// Notes where a log starts after the operation that was sent last.
    pub(crate) fn note_trim(&mut self, log: LogId, start: Offset) {
        if !self.is_offline {
            self.trims.push_back((self.sent, log, start));
        }
    }

    /// Notes that the operation that was sent last carries so many bytes from a leader.
    pub(crate) fn note_fetched(&mut self, bytes: usize, is_in_sync: bool) {
        if self.is_offline {
            return;
        }

        self.fetched.add(self.sent, bytes);
        if is_in_sync {
            self.fetched_in_sync.add(self.sent, bytes);
        }
    }

    /// Notes what waits for the operation that was sent last.
    pub fn note_wait(&mut self, who: Waiter<W>) {
        if !self.is_offline {
            self.waits.push_back((self.sent, who));
        }
    }

    /// Notes that the operations up to `done` are completed. Returns when their round began, and
    /// its bytes.
    pub(crate) fn end_round(&mut self, now: Instant, done: WriteSequence) -> (Instant, usize) {
        let began = std::mem::replace(&mut self.busy_since, (done < self.sent).then_some(now));

        let before = self.queued.bytes();
        self.queued.shorten(done);
        self.fetched.shorten(done);
        self.fetched_in_sync.shorten(done);

        (began.unwrap_or(now), before - self.queued.bytes())
    }

    /// Takes the checkpoints of a round. Returns the last one, if they have moved the recovery
    /// point.
    pub(crate) fn take_checkpoint(&mut self, stored: &Stored) -> Option<WriteSequence> {
        // No operation on a failed log counts in this round: its start offset must be sent again.
        for failure in &stored.failed {
            self.trims.retain(|(mark, log, _)| *mark > stored.done || *log != failure.log);
        }
        self.has_changes |= !stored.kept;

        let done = self.checkpoints.partition_point(|mark| *mark <= stored.done);
        self.checkpoints.drain(..done).next_back().filter(|_| stored.kept)
    }

    /// Takes the log start offsets that were sent before a completed checkpoint. They are durable
    /// now.
    pub(crate) fn take_starts(&mut self, checkpoint: WriteSequence) -> Vec<(LogId, Offset)> {
        let kept = self.trims.partition_point(|(mark, ..)| *mark < checkpoint);

        self.trims.drain(..kept).map(|(_, log, start)| (log, start)).collect()
    }

    /// Returns whether a checkpoint would have something to store, all of which was sent before
    /// this mark.
    pub(crate) fn has_changes_only_before(&self, mark: WriteSequence) -> bool {
        self.has_changes && self.sent < mark
    }

    /// Returns whether everything that was sent is below the recovery point.
    pub(crate) fn is_checkpointed(&self) -> bool {
        !self.has_changes && self.busy_since.is_none()
    }

    pub(crate) fn queued_bytes(&self) -> usize {
        self.queued.bytes()
    }

    pub(crate) fn busy_since(&self) -> Option<Instant> {
        self.busy_since
    }

    /// Returns whether `done` is the last operation that was sent.
    pub fn is_idle(&self, done: WriteSequence) -> bool {
        self.sent == done
    }

    pub(crate) fn has_trims(&self) -> bool {
        !self.trims.is_empty()
    }

    /// Forgets the appends and trims of a log.
    pub fn forget(&mut self, log: LogId) {
        self.appends.retain(|append| append.log != log);
        self.trims.retain(|(_, of, _)| *of != log);
    }

    /// Takes the next append that is completed.
    pub fn next_append(&mut self, done: WriteSequence) -> Option<Append> {
        if self.appends.is_empty() {
            self.appends.shrink_to(KEPT_OPERATIONS);
        }
        self.appends.pop_front_if(|append| append.mark <= done)
    }

    /// Takes the next item that waited for a completed operation.
    pub fn next_wait(&mut self, done: WriteSequence) -> Option<Waiter<W>> {
        self.waits.pop_front_if(|(mark, _)| *mark <= done).map(|(_, who)| who)
    }
}

/// Bytes that are not stored yet, each with the operation that completes them.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    parts: VecDeque<(WriteSequence, usize)>,
    bytes: usize,
    /// The bytes just before the last round of writes ended.
    before_round: usize,
}

impl Backlog {
    pub(crate) fn add(&mut self, mark: WriteSequence, bytes: usize) {
        self.parts.push_back((mark, bytes));
        self.bytes += bytes;
    }

    /// Removes the bytes of the operations that are done, whether they have succeeded or not.
    pub(crate) fn shorten(&mut self, done: WriteSequence) {
        self.before_round = self.bytes;

        while let Some((_, bytes)) = self.parts.pop_front_if(|(mark, _)| *mark <= done) {
            self.bytes -= bytes;
        }
        if self.parts.is_empty() {
            self.parts.shrink_to(KEPT_OPERATIONS);
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the bytes now or just before the last round of writes ended, whichever is more.
    pub(crate) fn recent_bytes(&self) -> usize {
        self.bytes.max(self.before_round)
    }
}
