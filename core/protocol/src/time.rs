//! Time as an input: the machine reads no clock; each step gets the time of two clocks.

use std::ops::{Add, Sub};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A moment on the monotonic clock, in microseconds since an arbitrary fixed moment. All deadlines
/// use it.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Instant(pub u64);

impl Instant {
    /// Returns the time from `earlier` to this moment, or zero if `earlier` is later.
    pub fn since(self, earlier: Instant) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }

    /// Returns the moment `ms` milliseconds later. A negative `ms` counts as 0.
    pub fn after_ms(self, ms: i64) -> Instant {
        Instant(self.0.saturating_add((ms.max(0) as u64).saturating_mul(1000)))
    }
}

impl Add<Duration> for Instant {
    type Output = Instant;
    fn add(self, wait: Duration) -> Instant {
        Instant(self.0.saturating_add(wait.as_micros() as u64))
    }
}

impl Sub<Duration> for Instant {
    type Output = Instant;
    fn sub(self, wait: Duration) -> Instant {
        Instant(self.0.saturating_sub(wait.as_micros() as u64))
    }
}

/// Milliseconds since 1970 on the wall clock, like Kafka's timestamps. The wall clock may jump, so
/// safety never depends on it.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Timestamp(pub i64);

/// Both clocks, read at the same moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// For deadlines and intervals.
    pub mono: Instant,
    /// For record timestamps and retention.
    pub wall: Timestamp,
}

/// The milliseconds of a day.
pub const DAY_MS: i64 = 86_400_000;

/// A forward step of the wall clock, which may be an error. The default stands for no step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockStep {
    /// The time that the clock has skipped, in milliseconds.
    pub skipped_ms: i64,
    /// The time that it showed after the step.
    pub at: Timestamp,
}

impl ClockStep {
    /// Returns what the clock would show at `now` without the step.
    pub fn without(self, now: Timestamp) -> Timestamp {
        Timestamp(now.0.saturating_sub(self.skipped_ms))
    }

    /// Returns the milliseconds that have passed between two readings of the clock.
    pub fn passed_ms(self, then: Timestamp, now: Timestamp) -> i64 {
        let now = if then < self.at { self.without(now) } else { now };

        now.0.saturating_sub(then.0)
    }
}
