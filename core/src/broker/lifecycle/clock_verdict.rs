//! The active controller's latest verdict on this broker's wall clock.

use crate::cluster::clock_check::ClockVerdict;
use crate::time::Now;

/// The latest verdict on this broker's clock: when it arrived by the monotonic clock, and what the
/// wall clock showed when the broker reported it. A verdict from before a jump therefore proves
/// nothing, however late it arrives.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReceivedVerdict {
    pub(super) verdict: ClockVerdict,
    pub(super) at: Now,
}

impl ReceivedVerdict {
    /// Returns whether the wall clock has moved against the monotonic clock since the verdict, as
    /// after a jump.
    pub(super) fn has_jumped(&self, now: Now, most_ms: i64) -> bool {
        let passed = now.mono.since(self.at.mono).as_millis() as i64;
        let shown = now.wall.0.saturating_sub(self.at.wall.0);
        shown.saturating_sub(passed).saturating_abs() > most_ms
    }
}
