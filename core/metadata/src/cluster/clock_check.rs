//! Finds brokers whose wall clock is wrong, from the times in their heartbeats. This is soft state
//! of the active controller.
//!
//! Retention and expiry use the wall clock. A broker whose clock is days ahead would delete
//! everything at once, on all replicas. So each clock is compared with the median of the live
//! brokers, and no broker deletes records unless a majority agrees with its clock.

use std::collections::BTreeMap;

use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::{Instant, Timestamp};
use serde::{Deserialize, Serialize};

/// How a broker's wall clock compares with the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClockVerdict {
    /// It agrees with a majority of the live brokers.
    Right {
        /// Milliseconds that it is ahead of the median.
        ahead_ms: i64,
    },
    /// A majority agrees on a different time.
    Wrong {
        /// Milliseconds that it is ahead of the median.
        ahead_ms: i64,
    },
    /// No majority agrees on a time.
    Unknown,
}

/// The newest report of each broker's clock, and the time that they agree on.
#[derive(Clone, Debug, Default)]
pub struct Clocks {
    reports: BTreeMap<BrokerId, ClockReading>,
    median: Option<Median>,
}

/// A wall clock reading, and the controller's time when it arrived.
#[derive(Clone, Copy, Debug)]
struct ClockReading {
    wall: Timestamp,
    at: Instant,
}

#[derive(Clone, Copy, Debug)]
struct Median {
    clock: ClockReading,
    /// Whether a majority of the clocks is close to the median.
    is_agreed: bool,
}

impl ClockReading {
    /// Returns how many milliseconds this clock is ahead of another one.
    fn ahead_of(self, other: ClockReading) -> i64 {
        let passed = (self.at.0 as i64).saturating_sub(other.at.0 as i64) / 1000;
        self.wall.0.saturating_sub(other.wall.0).saturating_sub(passed)
    }
}

impl Clocks {
    /// Records the clock that a broker has reported.
    pub fn reported(&mut self, broker: BrokerId, clock: Timestamp, now: Instant) {
        self.reports.insert(broker, ClockReading { wall: clock, at: now });
    }

    /// Returns whether the last comparison was at least `interval_ms` ago, or there was none.
    pub fn are_due(&self, now: Instant, interval_ms: i64) -> bool {
        self.median.is_none_or(|median| now >= median.clock.at.after_ms(interval_ms))
    }

    /// Compares the clocks of all live brokers, once each has reported its own. `most_ms` is the
    /// largest difference from the median that counts as agreement. A single clock proves nothing
    /// unless the cluster has only one broker; the result of the last comparison then stays.
    pub fn compare(
        &mut self,
        live: impl Iterator<Item = BrokerId>,
        brokers: usize,
        now: Instant,
        most_ms: i64,
    ) {
        let reports: Option<Vec<ClockReading>> =
            live.map(|id| self.reports.get(&id).copied()).collect();

        // What each clock shows now, if it runs correctly. A report that was delayed makes its
        // clock look slightly behind.
        let zero = ClockReading { wall: Timestamp(0), at: now };
        let mut shown: Vec<i64> =
            reports.unwrap_or_default().into_iter().map(|report| report.ahead_of(zero)).collect();
        if shown.len() < brokers.min(2) {
            return;
        }

        shown.sort_unstable();
        let Some(median) = shown.get(shown.len().saturating_sub(1) / 2).copied() else { return };
        let agrees = |ms: &&i64| ms.saturating_sub(median).saturating_abs() <= most_ms;
        let is_agreed = shown.iter().filter(agrees).count() * 2 > shown.len();
        self.median =
            Some(Median { clock: ClockReading { wall: Timestamp(median), at: now }, is_agreed });
    }

    /// Compares the clock of a broker with the median. Returns `None` if the broker has not
    /// reported its clock, or nothing was compared yet.
    pub fn validate(&self, broker: BrokerId, most_ms: i64) -> Option<ClockVerdict> {
        let median = self.median?;
        let report = self.reports.get(&broker)?;
        let ahead_ms = report.ahead_of(median.clock);
        Some(match median.is_agreed {
            false => ClockVerdict::Unknown,
            true if ahead_ms.saturating_abs() <= most_ms => ClockVerdict::Right { ahead_ms },
            true => ClockVerdict::Wrong { ahead_ms },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the verdicts on clocks that are this many milliseconds ahead of the controller's,
    /// with a limit of one minute.
    fn verdicts(ahead: &[i64]) -> Vec<ClockVerdict> {
        let mut clocks = Clocks::default();
        let live = || (0..ahead.len()).map(|id| BrokerId(id as i32));
        for (id, ms) in live().zip(ahead) {
            clocks.compare(live(), ahead.len(), Instant(5_000_000), 60_000);
            assert_eq!(clocks.validate(BrokerId(0), 60_000), None, "some have not reported yet");
            let at_ms = 4000 + i64::from(id.0) * 100;
            clocks.reported(
                id,
                Timestamp(1_800_000_000_000 + at_ms + ms),
                Instant(at_ms as u64 * 1000),
            );
        }

        clocks.compare(live(), ahead.len(), Instant(5_000_000), 60_000);
        live().map(|id| clocks.validate(id, 60_000).expect("it has reported")).collect()
    }

    const DAYS: i64 = 864_000_000;

    #[test]
    fn one_of_three_clocks_that_is_days_ahead_is_wrong() {
        let right = |ahead_ms| ClockVerdict::Right { ahead_ms };
        assert_eq!(
            verdicts(&[0, 10, DAYS]),
            [right(-10), right(0), ClockVerdict::Wrong { ahead_ms: DAYS - 10 }]
        );
        assert_eq!(verdicts(&[0, -DAYS, 0])[1], ClockVerdict::Wrong { ahead_ms: -DAYS });
    }

    #[test]
    fn clocks_without_majority_are_unknown() {
        assert_eq!(verdicts(&[0, DAYS]), [ClockVerdict::Unknown; 2]);
        assert_eq!(verdicts(&[0, DAYS, -DAYS]), [ClockVerdict::Unknown; 3]);
        assert_eq!(verdicts(&[0, 0, DAYS, DAYS]), [ClockVerdict::Unknown; 4]);
        assert_eq!(verdicts(&[7]), [ClockVerdict::Right { ahead_ms: 0 }]);
    }

    #[test]
    fn old_clock_reading_is_advanced_to_now() {
        let mut clocks = Clocks::default();
        clocks.reported(BrokerId(1), Timestamp(1_000_000), Instant(0));
        clocks.reported(BrokerId(2), Timestamp(1_300_000), Instant(300_000_000));

        let live = [BrokerId(1), BrokerId(2)].into_iter();
        clocks.compare(live.clone().take(1), 3, Instant(300_000_000), 1_000);
        assert_eq!(clocks.validate(BrokerId(1), 1_000), None, "one of three");
        clocks.compare(live, 3, Instant(300_000_000), 1_000);

        let verdict = clocks.validate(BrokerId(1), 1_000);
        assert_eq!(verdict, Some(ClockVerdict::Right { ahead_ms: 0 }));
        assert_eq!(clocks.validate(BrokerId(3), 1_000), None);
    }
}
