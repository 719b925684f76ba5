//! Forward steps of the wall clock age nothing at once.
//!
//! A comparison with other brokers cannot reveal a wrong clock on a single broker, or a wrong time
//! server. The monotonic clock does reveal the step. The skipped time counts once the step has lasted
//! as long again, but a day at most, so that an operator has time to correct the clock.

use quipu_protocol::time::{ClockStep, DAY_MS, Now, Timestamp};
use quipu_storage::ops::{Recovered, StateFile};

/// What this broker has seen of its wall clock.
#[derive(Debug, Default)]
pub(crate) struct ClockSteps {
    /// The last reading with which the other brokers agreed.
    last: Option<Now>,
    /// The time of the last run's last checkpoint, until the first reading.
    last_run: Option<Timestamp>,
    pub(crate) step: ClockStep,
    /// The step that the disk has.
    pub(crate) stored: ClockStep,
}

impl ClockSteps {
    pub(crate) fn new(found: &Recovered) -> ClockSteps {
        let file = found.state_files.get(&StateFile::ClockStep);
        let step = file.and_then(|bytes| postcard::from_bytes(bytes).ok()).unwrap_or_default();

        ClockSteps { last: None, last_run: found.checkpointed_at, step, stored: step }
    }

    /// Takes a reading. Returns by how much the clock has stepped, if that is more than `limit_ms`.
    pub(crate) fn read(&mut self, now: Now, limit_ms: i64, is_alone: bool) -> Option<i64> {
        let by_ms = match (self.last.replace(now), self.last_run.take()) {
            (Some(last), _) => {
                let passed_ms = now.mono.since(last.mono).as_millis() as i64;
                now.wall.0.saturating_sub(last.wall.0).saturating_sub(passed_ms)
            }
            // A start cannot tell a step from the time that the broker was down.
            (None, Some(then)) => match now.wall.0.saturating_sub(then.0) {
                ms if ms < 0 || is_alone && ms > DAY_MS => ms,
                _ => 0,
            },
            (None, None) => 0,
        };

        let by_ms = Some(by_ms).filter(|ms| ms.saturating_abs() > limit_ms);
        if let Some(by_ms) = by_ms {
            self.add(by_ms, now.wall);
        }

        let ClockStep { skipped_ms, at } = self.step;
        if skipped_ms <= limit_ms || now.wall.0.saturating_sub(at.0) >= skipped_ms.min(DAY_MS) {
            self.step = ClockStep::default();
        }
        by_ms
    }

    /// Adds a step in either direction. The wait counts from the first one, so that a machine that
    /// sleeps every night does not wait for ever.
    fn add(&mut self, by_ms: i64, now: Timestamp) {
        let ClockStep { skipped_ms, at } = self.step;
        let at = if skipped_ms == 0 { now } else { Timestamp(at.0.saturating_add(by_ms)) };

        self.step = ClockStep { skipped_ms: skipped_ms.saturating_add(by_ms), at };
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::time::Instant;

    use super::*;

    const LIMIT_MS: i64 = 60_000;
    const HOUR_MS: i64 = DAY_MS / 24;
    const YEAR_MS: i64 = 365 * DAY_MS;

    /// Returns the skipped time after readings, each with the time passed and the clock's error.
    fn skipped(mut clock: ClockSteps, readings: &[(i64, i64)]) -> i64 {
        for (passed_ms, error_ms) in readings {
            let wall = Timestamp(50 * YEAR_MS + passed_ms + error_ms);
            clock.read(Now { mono: Instant(0).after_ms(*passed_ms), wall }, LIMIT_MS, true);
        }
        clock.step.skipped_ms
    }

    fn running(readings: &[(i64, i64)]) -> i64 {
        skipped(ClockSteps::default(), &[&[(0, 0)], readings].concat())
    }

    #[test]
    fn step_counts_after_its_own_length_or_a_day() {
        assert_eq!(running(&[(1, LIMIT_MS)]), 0);
        assert_eq!(running(&[(1, HOUR_MS), (HOUR_MS, HOUR_MS)]), HOUR_MS);
        assert_eq!(running(&[(1, HOUR_MS), (HOUR_MS + 1, HOUR_MS)]), 0);
        assert_eq!(running(&[(1, YEAR_MS), (DAY_MS, YEAR_MS)]), YEAR_MS);
        assert_eq!(running(&[(1, YEAR_MS), (DAY_MS + 1, YEAR_MS)]), 0);
    }

    #[test]
    fn correction_ends_a_step_forward_and_is_one_after_a_step_back() {
        assert_eq!(running(&[(1, YEAR_MS), (2, 0)]), 0);
        assert_eq!(running(&[(1, -YEAR_MS)]), 0);
        assert_eq!(running(&[(1, -YEAR_MS), (2, 0)]), YEAR_MS);
    }

    #[test]
    fn nightly_steps_wait_a_day_in_all() {
        let nights =
            |count: i64| Vec::from_iter((1..=count).map(|n| (n * 8 * HOUR_MS, n * 16 * HOUR_MS)));

        assert_eq!(running(&nights(3)), 48 * HOUR_MS);
        assert_eq!(running(&nights(4)), 0);
    }

    #[test]
    fn start_takes_more_than_a_day_since_the_last_run_for_a_step() {
        let after = |down_ms: i64| {
            let last_run = Some(Timestamp(50 * YEAR_MS - down_ms));
            skipped(ClockSteps { last_run, ..ClockSteps::default() }, &[(0, 0)])
        };

        assert_eq!((after(DAY_MS), after(YEAR_MS)), (0, YEAR_MS));
    }
}
