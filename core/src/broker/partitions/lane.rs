//! The broker's end of a lane: it numbers every disk operation, and knows what a completed one made durable.

use std::collections::VecDeque;

use crate::broker::door::Effect;
use crate::broker::partitions::backlog::Backlog;
use crate::broker::turn::Turn;
use crate::broker::waiting::delayed_answers::AnswerId;
use crate::ids::{LaneId, LogId, Mark, Offset};
use crate::quorum::WriteId;
use crate::storage::ops::{StoreOp, Stored};

/// The only log directory so far.
const LANE: LaneId = LaneId(0);

/// The operations under way, in order.
#[derive(Debug, Default)]
pub(crate) struct Lane {
    next: Mark,
    appends: VecDeque<Append>,
    waits: VecDeque<(Mark, Waiting)>,
    /// The log start offsets that no checkpoint has stored yet.
    trims: VecDeque<(Mark, LogId, Offset)>,
    checkpoints: VecDeque<Mark>,
    /// All bytes that wait for the disk, those among them that came from leaders, and those for in-sync replicas.
    pub(crate) queued: Backlog,
    pub(crate) fetched: Backlog,
    pub(crate) fetched_in_sync: Backlog,
    /// True once the checkpoint of an orderly shutdown was sent.
    closed: bool,
}

/// An append, restart or truncation of a log that is under way.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Append {
    mark: Mark,
    pub(crate) log: LogId,
    /// The log end offset after the operation.
    pub(crate) end: Offset,
    /// How often the log had been truncated: an append from before a truncation says nothing about the log after it.
    pub(crate) cuts: u64,
}

/// What waits for an operation that is not an append.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Waiting {
    /// An answer that waits for the checkpoint that stores the log start offsets.
    Answer(AnswerId),
    /// The clean checkpoint of an orderly shutdown.
    Stop,
    /// Nothing: only the end of the operation matters.
    Nothing,
    /// A checkpoint that continues with other logs.
    Tidied,
    /// A checkpoint that advances the recovery point.
    Moved,
    /// A checkpoint that stores the start offsets of followed logs, so that their leaders learn them.
    Starts,
    /// The election state of the quorum.
    Election(WriteId),
    /// A snapshot of the metadata of a cluster.
    Snapshot,
    /// A new id of the data directory.
    Directory,
    /// The compaction that has written the segment.
    Replaced,
    /// The compaction whose new segments the checkpoint stores.
    CompactionSaved,
    /// A follower that has copied this log anew, and may then join the ISR.
    CopyFinished(LogId),
}

impl Lane {
    /// Sends an operation, and returns its mark. After the clean checkpoint, others like it are not sent and never complete.
    pub(crate) fn store(&mut self, turn: &mut Turn, op: StoreOp) -> Mark {
        self.next.0 += 1;
        if self.is_too_late_for(&op) {
            return self.next;
        }
        if matches!(op, StoreOp::Checkpoint { .. }) {
            self.checkpoints.push_back(self.next);
        }
        self.queued.add(self.next, op.weight());
        turn.out.push(Effect::Store { lane: LANE, mark: self.next, op });
        self.next
    }

    /// Returns whether an operation would follow the clean checkpoint, and undo it. A truncation is still needed: an
    /// append may fail while the broker stops.
    fn is_too_late_for(&self, op: &StoreOp) -> bool {
        self.closed && matches!(op, StoreOp::Checkpoint { .. } | StoreOp::Tidy { .. })
    }

    /// Sends an append, restart or truncation. `end` and `cuts` are the log's end and its number of truncations after
    /// it.
    pub(crate) fn append(&mut self, turn: &mut Turn, op: StoreOp, end: Offset, cuts: u64) {
        let (StoreOp::Append { log, .. } | StoreOp::Restart { log, .. } | StoreOp::Truncate { log, .. }) = op
        else {
            panic!("not an append: {op:?}")
        };
        let mark = self.store(turn, op);
        self.appends.push_back(Append { mark, log, end, cuts });
    }

    /// Notes that the operations sent last carry so many bytes from a leader.
    pub(crate) fn add_to_backlog(&mut self, bytes: usize, is_in_sync: bool) {
        self.fetched.add(self.next, bytes);
        if is_in_sync {
            self.fetched_in_sync.add(self.next, bytes);
        }
    }

    /// Takes the operations that are done out of the backlogs, whether they have succeeded or not.
    pub(crate) fn shorten_backlog(&mut self, done: Mark) {
        self.queued.shorten(done);
        self.fetched.shorten(done);
        self.fetched_in_sync.shorten(done);
    }

    /// Advances the start offset of a log.
    pub(crate) fn trim(&mut self, turn: &mut Turn, log: LogId, start: Offset) {
        let mark = self.store(turn, StoreOp::Trim { log, start });
        self.trims.push_back((mark, log, start));
    }

    /// Takes the log start offsets that are durable now: those that were sent before the last completed checkpoint.
    pub(crate) fn kept_starts(&mut self, stored: &Stored) -> Vec<(LogId, Offset)> {
        // No operation on a failed log counts in this round: its start offset must be sent again.
        let failed = |of: &LogId| stored.failed.iter().any(|failure| failure.log == *of);
        self.trims.retain(|(mark, log, _)| *mark > stored.done || !failed(log));
        let done = self.checkpoints.partition_point(|mark| *mark <= stored.done);
        let Some(last) = self.checkpoints.drain(..done).next_back().filter(|_| stored.kept) else {
            return Vec::new();
        };
        let kept = self.trims.partition_point(|(mark, ..)| *mark < last);
        self.trims.drain(..kept).map(|(_, log, start)| (log, start)).collect()
    }

    /// Returns whether `done` is the last operation that was sent.
    pub(crate) fn is_idle(&self, done: Mark) -> bool {
        self.next == done
    }

    /// Returns whether there are log start offsets that no checkpoint has stored yet.
    pub(crate) fn has_trims(&self) -> bool {
        !self.trims.is_empty()
    }

    /// Forgets a removed log: its pending operations say nothing about a new log that is created under its name.
    pub(crate) fn forget(&mut self, log: LogId) {
        self.appends.retain(|append| append.log != log);
        self.trims.retain(|(_, of, _)| *of != log);
    }

    /// Sends an operation that something waits for. An operation that comes too late, after the clean checkpoint, is
    /// dropped, and its completion is never reported.
    pub(crate) fn store_and_wait(&mut self, turn: &mut Turn, op: StoreOp, who: Waiting) {
        let is_sent = !self.is_too_late_for(&op);
        let mark = self.store(turn, op);
        self.waits.extend(is_sent.then_some((mark, who)));
    }

    /// Sends the last checkpoint, that of an orderly shutdown. Another one after it would undo it: the next start would
    /// have to read the logs again.
    pub(crate) fn close(&mut self, turn: &mut Turn, clean: bool) {
        self.store_and_wait(turn, StoreOp::Checkpoint { clean }, Waiting::Stop);
        self.closed = true;
    }

    /// Takes the next append that is completed.
    pub(crate) fn next_append(&mut self, done: Mark) -> Option<Append> {
        self.appends.pop_front_if(|append| append.mark <= done)
    }

    /// Takes the next item that waited for a completed operation.
    pub(crate) fn next_wait(&mut self, done: Mark) -> Option<Waiting> {
        self.waits.pop_front_if(|(mark, _)| *mark <= done).map(|(_, who)| who)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::TopicId;
    use crate::time::{Instant, Now, Timestamp};

    #[test]
    fn completion_for_a_removed_log_does_not_count_for_its_successor() {
        let (mut lane, mut out) = (Lane::default(), Vec::new());
        let turn = &mut Turn { now: Now { mono: Instant(0), wall: Timestamp(0) }, out: &mut out };
        let [gone, stays] = [0, 1].map(|partition| LogId { topic: TopicId([1; 16]), partition });
        for log in [gone, stays] {
            lane.append(turn, StoreOp::Truncate { log, to: Offset(9) }, Offset(9), 0);
        }
        lane.forget(gone);
        assert_eq!(lane.next_append(Mark(2)).map(|append| append.log), Some(stays));
        assert!(lane.next_append(Mark(2)).is_none());
    }

    #[test]
    fn checkpoint_after_the_clean_one_is_never_reported_as_completed() {
        let (mut lane, mut out) = (Lane::default(), Vec::new());
        let turn = &mut Turn { now: Now { mono: Instant(0), wall: Timestamp(0) }, out: &mut out };
        lane.close(turn, true);
        lane.store_and_wait(turn, StoreOp::Checkpoint { clean: false }, Waiting::Moved);
        lane.append(turn, StoreOp::Truncate { log: LogId::METADATA, to: Offset(9) }, Offset(9), 0);
        assert!(matches!(lane.next_wait(Mark(3)), Some(Waiting::Stop)));
        assert!(lane.next_wait(Mark(3)).is_none());
        assert_eq!(turn.out.len(), 2);
    }
}
