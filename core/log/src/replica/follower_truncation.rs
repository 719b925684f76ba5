//! Decides where a follower truncates its log after the leader has reported a diverging epoch
//! (KIP-101, KIP-279).

use crate::log::Log;
use crate::replica::divergence::OffsetAndEpoch;
use crate::replica::follower::{FollowerStep, Following};

impl Following {
    /// Truncates this log to the last offset where it may agree with the leader's. If the leader
    /// has no records of this log's epochs, one step may not be enough, or the offset may not be
    /// known yet. The next fetch then continues (KIP-279).
    pub(super) fn cut(&mut self, agreed: OffsetAndEpoch, log: &Log) -> Option<FollowerStep> {
        self.reconciled = false;
        let to = match log.epochs().parting((agreed.epoch, agreed.end), self.epoch, log.end()) {
            Ok(to) => to,
            Err((epoch, end)) => {
                self.older = Some(OffsetAndEpoch { epoch, end });
                return None;
            }
        };

        if to < log.high_watermark() || to >= log.end() {
            // There is nothing to truncate, and the next fetch would get the same answer, again and
            // again.
            return Some(FollowerStep::Lost {
                to: to.min(log.end()),
                high: log.high_watermark(),
                anew: log.start(),
            });
        }

        Some(FollowerStep::Cut(to))
    }
}
