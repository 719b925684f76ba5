//! The moves of logs between directories that are queued, and the one that is under way.

use std::collections::VecDeque;

use quipu_log::replica::byte_rate::Quota;
use quipu_protocol::ids::{LeaderEpoch, LogDirId, LogId, Offset};
use quipu_protocol::producer_state::ProducerTable;
use quipu_protocol::time::Instant;

/// The moves on this broker. One log is copied at a time.
#[derive(Debug, Default)]
pub(crate) struct Moves {
    /// The logs that have a target, each with the number of its copies that have failed.
    pub(crate) queue: VecDeque<(LogId, u32)>,
    pub(crate) current: Option<Move>,
    /// The number of the last move.
    pub(crate) number: u64,
    /// `replica.alter.log.dirs.io.max.bytes.per.second`.
    pub(crate) quota: Quota,
    /// Set while the quota is used up, or the next log cannot be copied yet.
    pub(crate) resumes: Option<Instant>,
}

/// The move under way.
#[derive(Debug)]
pub(crate) struct Move {
    pub(crate) log: LogId,
    pub(crate) from: LogDirId,
    pub(crate) to: LogDirId,
    /// The number of earlier copies that have failed.
    pub(crate) failures: u32,
    pub(crate) stage: Stage,
    /// The next offset to copy.
    pub(crate) next: Offset,
    /// `None` until the copy has its first batch.
    pub(crate) copied: Option<Copied>,
    /// Whether the copy has had batches that no longer count.
    pub(crate) has_old_batches: bool,
    /// The read under way.
    pub(crate) reading: Option<Piece>,
    /// The number of operations that the move waits for.
    pub(crate) writing: usize,
}

/// What a move is doing.
#[derive(Debug)]
pub(crate) enum Stage {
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
pub(crate) struct Copied {
    /// The base offset of its first segment.
    pub(crate) base: Offset,
    /// The leader epoch of its last batch.
    pub(crate) epoch: LeaderEpoch,
    pub(crate) bytes: u64,
}

/// A part of one segment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Piece {
    pub(crate) begins_segment: bool,
    /// The end of the flushed records when the read began.
    pub(crate) flushed: Offset,
}

/// The log as its files have it while it is paused. In memory it goes on changing.
#[derive(Debug)]
pub(crate) struct PausedState {
    pub(crate) start: Offset,
    pub(crate) end: Offset,
    /// The base offsets of the segments that are not copied yet.
    pub(crate) bases: Vec<Offset>,
    pub(crate) last_epoch: Option<LeaderEpoch>,
    pub(crate) compacted_to: Offset,
    pub(crate) producers: ProducerTable,
}

impl Move {
    pub(crate) fn is_switching(&self) -> bool {
        matches!(self.stage, Stage::Switching)
    }
}

impl Moves {
    pub(crate) fn push(&mut self, log: LogId) {
        self.queue.push_back((log, 0));
    }

    #[inline]
    pub(crate) fn is_idle(&self) -> bool {
        self.current.is_none() && self.queue.is_empty()
    }

    /// Returns the move under way, if it is that of a log.
    pub(crate) fn of(&self, log: LogId) -> Option<&Move> {
        self.current.as_ref().filter(|current| current.log == log)
    }

    /// Returns whether a log is being copied.
    pub(crate) fn is_copying(&self, log: LogId) -> bool {
        self.of(log).is_some()
    }

    /// Returns the end offset and the bytes of the copy of a log, once it has begun.
    pub(crate) fn progress(&self, log: LogId) -> Option<(Offset, u64)> {
        let current = self.of(log)?;
        Some((current.next, current.copied.map_or(0, |copied| copied.bytes)))
    }

    /// Returns the move under way, if it has this number.
    pub(crate) fn numbered(&mut self, number: u64) -> Option<&mut Move> {
        self.current.as_mut().filter(|_| number == self.number)
    }
}
