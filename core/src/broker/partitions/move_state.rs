//! The move of a log to another directory that is under way, and the logs that wait for theirs.

use std::collections::VecDeque;

use crate::ids::{LeaderEpoch, LogDirId, LogId, Offset};
use crate::producer_state::ProducerTable;
use crate::replica::byte_rate::Quota;
use crate::time::Instant;

/// The moves on this broker. One log is copied at a time.
#[derive(Debug, Default)]
pub(crate) struct Moves {
    /// The logs that have a target, each with the number of its copies that have failed.
    pub(super) queue: VecDeque<(LogId, u32)>,
    pub(super) current: Option<Move>,
    /// The number of the last move.
    pub(super) number: u64,
    /// `replica.alter.log.dirs.io.max.bytes.per.second`.
    pub(super) quota: Quota,
    /// Set while the quota is used up, or the next log cannot be copied yet.
    pub(super) resumes: Option<Instant>,
}

/// The move under way.
#[derive(Debug)]
pub(super) struct Move {
    pub(super) log: LogId,
    pub(super) from: LogDirId,
    pub(super) to: LogDirId,
    /// The number of earlier copies that have failed.
    pub(super) failures: u32,
    pub(super) stage: Stage,
    /// The next offset to copy.
    pub(super) next: Offset,
    /// `None` until the copy has its first batch.
    pub(super) copied: Option<Copied>,
    /// Whether the copy has had batches that no longer count.
    pub(super) has_old_batches: bool,
    /// The read under way.
    pub(super) reading: Option<Piece>,
    /// The number of operations that the move waits for.
    pub(super) writing: usize,
}

/// What a move is doing.
#[derive(Debug)]
pub(super) enum Stage {
    /// The flushed records are copied, while the log grows.
    Copying,
    /// The log is paused, and its lane completes what it was sent before.
    Draining(Box<PausedState>),
    /// The rest of the log is copied.
    CopyingRest(Box<PausedState>),
    /// A checkpoint makes the copy durable.
    Saving,
    /// The new placement is being stored. Until then, a start may find either directory named.
    Switching,
}

/// The batches in the copy.
#[derive(Clone, Copy, Debug)]
pub(super) struct Copied {
    /// The base offset of its first segment.
    pub(super) base: Offset,
    /// The leader epoch of its last batch.
    pub(super) epoch: LeaderEpoch,
    pub(super) bytes: u64,
}

/// A part of one segment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Piece {
    pub(super) begins_segment: bool,
    /// The end of the flushed records when the read began.
    pub(super) flushed: Offset,
}

/// The log as its files have it while it is paused. In memory it goes on changing.
#[derive(Debug)]
pub(super) struct PausedState {
    pub(super) start: Offset,
    pub(super) end: Offset,
    /// The base offsets of the segments that are not copied yet.
    pub(super) bases: Vec<Offset>,
    pub(super) last_epoch: Option<LeaderEpoch>,
    pub(super) compacted_to: Offset,
    pub(super) producers: ProducerTable,
}

impl Moves {
    pub(super) fn push(&mut self, log: LogId) {
        self.queue.push_back((log, 0));
    }

    #[inline]
    pub(crate) fn is_idle(&self) -> bool {
        self.current.is_none() && self.queue.is_empty()
    }

    /// Returns whether a log is being copied.
    pub(crate) fn is_copying(&self, log: LogId) -> bool {
        self.current.as_ref().is_some_and(|current| current.log == log)
    }

    /// Returns the end offset and the bytes of the copy of a log, once it has begun.
    pub(crate) fn progress(&self, log: LogId) -> Option<(Offset, u64)> {
        let current = self.current.as_ref().filter(|current| current.log == log)?;
        Some((current.next, current.copied.map_or(0, |copied| copied.bytes)))
    }

    /// Returns the move under way, if it has this number.
    pub(super) fn numbered(&mut self, number: u64) -> Option<&mut Move> {
        self.current.as_mut().filter(|_| number == self.number)
    }

    /// Returns when the moves go on.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.resumes
    }
}
