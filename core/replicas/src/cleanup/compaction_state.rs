//! The compaction that is under way on this broker, and the failures of earlier ones.

use quipu_log::log::cleanable_range::Cleanable;
use quipu_protocol::ids::{LogDirId, LogId, Offset};
use quipu_protocol::time::Instant;

/// The most rounds of the cleaner for which a log is left out after it could not be compacted.
const MOST_ROUNDS_LEFT_OUT: u32 = 20;

/// The state of compaction on this broker.
#[derive(Debug, Default)]
pub(crate) struct Compactions {
    /// The dirtiest log that the round under way has seen.
    pub(crate) best: Option<(LogId, Cleanable)>,
    pub(crate) current: Option<Current>,
}

/// The last failure of a log's compaction.
#[derive(Debug, Default)]
pub(crate) struct CompactionFailure {
    /// The rounds for which the log is left out.
    pub(crate) rounds_left_out: u32,
    /// The rounds for which it was left out last. They double with each failure in a row, so that
    /// health recovers soon after a short lack of space.
    backoff_rounds: u32,
    /// The reason, until a compaction succeeds.
    pub(crate) why: Option<String>,
}

impl CompactionFailure {
    pub(crate) fn back_off(&mut self) {
        self.backoff_rounds = (2 * self.backoff_rounds).clamp(1, MOST_ROUNDS_LEFT_OUT);
        self.rounds_left_out = self.backoff_rounds;
    }
}

/// The compaction under way. It ends when a recovery point has stored all that it has done.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Current {
    pub(crate) log: LogId,
    /// The directory that the cleaner works in.
    pub(crate) dir: LogDirId,
    pub(crate) stage: Stage,
    /// When the next step is due, while the cleaner rests or the disk is too full for a recovery
    /// point.
    pub(crate) resumes: Option<Instant>,
    /// The size of the new segments that no recovery point names yet. The segments that they
    /// replace are still on disk.
    pub(crate) unsaved_bytes: u64,
    /// The unsaved bytes from which on the cleaner waits for a recovery point.
    pub(crate) unsaved_limit_bytes: u64,
    /// True if the log was removed or restarted. The result of the compaction says nothing about
    /// its successor.
    pub(crate) is_void: bool,
}

/// What a compaction is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The cleaner works, or rests.
    Cleaning,
    /// The lane puts a new segment in its place.
    Placing,
    /// A recovery point frees the replaced segments, before the cleaner continues.
    Freeing,
    /// A recovery point stores the result: the offset up to which the log is compacted, unless it
    /// was given up.
    Ending(Option<Offset>),
}
