//! The compaction under way on this broker, and the logs that wait for theirs.

use std::collections::BTreeMap;

use crate::ids::{LogDirId, LogId, Offset};
use crate::log::cleanable_range::Cleanable;
use crate::time::Instant;

/// The state of compaction on this broker.
#[derive(Debug, Default)]
pub(crate) struct Compactions {
    /// The dirtiest log that the round under way has seen.
    pub(crate) best: Option<(LogId, Cleanable)>,
    pub(crate) current: Option<Current>,
    /// The logs that could not be compacted, with the rounds for which they are left out.
    pub(crate) left_out: BTreeMap<LogId, u32>,
    /// The logs whose last compaction has failed, with the reason.
    pub(crate) failed: BTreeMap<LogId, String>,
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

impl Compactions {
    /// Returns when the next step is due.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.current?.resumes
    }

    /// Forgets a log that is removed or restarted.
    pub(crate) fn forget(&mut self, log: LogId) {
        self.left_out.remove(&log);
        self.failed.remove(&log);
        self.best.take_if(|(best, _)| *best == log);

        if let Some(current) = self.current.as_mut().filter(|current| current.log == log) {
            current.is_void = true;
        }
    }
}
