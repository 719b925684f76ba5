//! How many syncs of a lane run at once.
//!
//! A volume on a network serves several syncs in the time of one. Other disks take them in series,
//! or have run out of operations or bandwidth: there, each further sync only makes all of them slower.
//! So the depth rises while a sync takes about as long as one that runs alone, and falls otherwise.

use std::time::Duration;

/// The most syncs at once. Java's producer has as many requests in flight.
pub const MOST_SYNCS: usize = 5;

/// Syncs that are faster than this do not overlap: it would save little time, and cost more rounds.
const SLOW_FROM: Duration = Duration::from_micros(750);
/// The depth changes by the median of so many syncs.
const WINDOW: usize = 8;
/// Syncs wait for each other if they take so many times as long as one that runs alone.
const QUEUED_FROM: f32 = 1.35;
/// The most windows between two attempts to raise the depth.
const LONGEST_BACKOFF: u32 = 128;

/// The depth, and the measurements that it follows from.
#[derive(Debug)]
pub struct SyncDepth {
    depth: usize,
    /// The time of a sync while the depth was last 1.
    alone: Duration,
    window: Vec<Duration>,
    /// The windows that must pass before the depth rises.
    wait: u32,
    /// The same after it has to fall the next time.
    backoff: u32,
}

impl Default for SyncDepth {
    fn default() -> SyncDepth {
        SyncDepth { depth: 1, alone: Duration::ZERO, window: Vec::new(), wait: 0, backoff: 1 }
    }
}

impl SyncDepth {
    /// Returns the most syncs that may run at once.
    pub fn depth(&self) -> usize {
        self.depth
    }

    /// Returns the least time between the beginnings of two overlapping rounds. Without it, a burst
    /// would begin all of them at once, and the next records would wait for a whole sync. An even
    /// spacing is too long: clients that were just answered would often miss the next round.
    pub fn spacing(&self) -> Duration {
        self.alone / (2 * self.depth as u32)
    }

    /// Notes the time that a round of small appends has waited for the disk.
    pub fn measure(&mut self, took: Duration) {
        self.window.push(took);
        if self.window.len() < WINDOW {
            return;
        }

        self.window.sort_unstable();
        let median = self.window[WINDOW / 2];
        self.window.clear();

        if self.depth == 1 {
            self.alone = median;
        }

        // If the disk has become much faster, its time alone must be measured again.
        let is_fast = median < SLOW_FROM.max(self.alone / 2);
        if is_fast || median > self.alone.mul_f32(QUEUED_FROM) {
            self.fall_to(if is_fast { 1 } else { self.depth - 1 });
        } else {
            self.rise();
        }
    }

    fn fall_to(&mut self, depth: usize) {
        if depth < self.depth {
            self.depth = depth;
            self.wait = self.backoff;
            self.backoff = LONGEST_BACKOFF.min(2 * self.backoff);
        }
    }

    fn rise(&mut self) {
        if self.depth > 1 {
            self.backoff = 1.max(self.backoff - 1);
        }

        match self.wait.checked_sub(1) {
            Some(wait) => self.wait = wait,
            None => self.depth = MOST_SYNCS.min(self.depth + 1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the depth after each of so many syncs. `disk` gives their microseconds for a depth.
    fn depths(state: &mut SyncDepth, syncs: usize, disk: impl Fn(usize) -> usize) -> Vec<usize> {
        let mut sync = |_| {
            state.measure(Duration::from_micros(disk(state.depth()) as u64));
            state.depth()
        };

        (0..syncs).map(&mut sync).collect()
    }

    fn share_of(depth: usize, all: &[usize]) -> f64 {
        all.iter().filter(|it| **it == depth).count() as f64 / all.len() as f64
    }

    #[test]
    fn slow_syncs_overlap_if_the_disk_serves_them_at_once() {
        let mut state = SyncDepth::default();

        assert_eq!(depths(&mut state, 4 * WINDOW, |_| 2_000).last(), Some(&MOST_SYNCS));
        assert_eq!(state.spacing(), Duration::from_micros(200));
    }

    #[test]
    fn fast_syncs_do_not_overlap() {
        assert_eq!(share_of(1, &depths(&mut SyncDepth::default(), 1_000, |_| 300)), 1.0);
    }

    #[test]
    fn disk_that_takes_syncs_in_series_rarely_gets_two() {
        let all = depths(&mut SyncDepth::default(), 20_000, |depth| 2_000 * depth);

        assert!(share_of(1, &all) > 0.98);
        assert_eq!(all.iter().max(), Some(&2));
    }

    #[test]
    fn depth_stays_near_the_operations_of_the_disk() {
        let disk = |depth: usize| 2_000.max(800 * depth);

        assert!(share_of(3, &depths(&mut SyncDepth::default(), 20_000, disk)) > 0.4);
    }

    #[test]
    fn depth_follows_a_disk_that_changes() {
        let mut state = SyncDepth::default();
        depths(&mut state, 1_000, |_| 2_000);

        assert_eq!(depths(&mut state, 1_000, |_| 10_000).last(), Some(&MOST_SYNCS));
        assert!(share_of(1, &depths(&mut state, 5_000, |depth| 800 * depth)) > 0.9);
    }
}
