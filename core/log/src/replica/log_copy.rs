//! The progress of a follower that copies its log anew, because it is damaged or compaction has
//! gone on without it.

use quipu_protocol::ids::Offset;

use crate::log::Log;

/// The state of a copy. The replica's log is the copy, but a crash would bring back the outdated
/// log.
#[derive(Debug)]
pub enum LogCopy {
    /// The copy is being fetched.
    Fetching {
        /// The log that the replica had before.
        outdated: Box<Log>,
        /// The leader's high watermark when the copy first reached it. It is complete once that is
        /// flushed.
        caught_up_at: Option<Offset>,
    },
    /// The copy is complete, and the disk is making it the log that counts.
    Finishing,
    /// The copy is complete, but the disk was too full to finish it.
    Unfinished,
}

impl LogCopy {
    /// Returns the outdated log, while the copy is incomplete.
    pub fn outdated(&self) -> Option<&Log> {
        match self {
            LogCopy::Fetching { outdated, .. } => Some(outdated),
            LogCopy::Finishing | LogCopy::Unfinished => None,
        }
    }

    /// Notes that the copy ends at `end`, and that the leader has committed its log up to `high`.
    pub fn fetched(&mut self, end: Offset, high: Offset) {
        if let LogCopy::Fetching { caught_up_at, .. } = self
            && end >= high
        {
            caught_up_at.get_or_insert(high);
        }
    }

    /// Returns whether the copy is to be finished, now that it is flushed up to `flushed`.
    pub fn is_due(&self, flushed: Offset) -> bool {
        match self {
            LogCopy::Fetching { caught_up_at, .. } => {
                caught_up_at.is_some_and(|high| flushed >= high)
            }
            LogCopy::Finishing => false,
            LogCopy::Unfinished => true,
        }
    }
}
