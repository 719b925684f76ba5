//! A histogram of durations that any thread can add to without a lock.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The upper bounds of the buckets, in microseconds. One more bucket has everything above.
pub const BOUNDS_US: [u64; 16] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000,
    1_000_000, 2_500_000, 10_000_000, 30_000_000,
];
const BUCKETS: usize = BOUNDS_US.len() + 1;

/// Durations since the start.
#[derive(Debug, Default)]
pub struct Histogram {
    buckets: [AtomicU64; BUCKETS],
    sum_us: AtomicU64,
}

/// The values of a [`Histogram`] at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Durations {
    /// For each bound, the number of durations up to it. The last entry counts all.
    pub up_to: [u64; BUCKETS],
    /// The sum of all durations, in microseconds.
    pub sum_us: u64,
}

impl Histogram {
    /// Counts a duration.
    pub fn add(&self, duration: Duration) {
        let us = duration.as_micros() as u64;
        self.buckets[BOUNDS_US.partition_point(|bound| *bound < us)].fetch_add(1, Relaxed);
        self.sum_us.fetch_add(us, Relaxed);
    }

    /// Returns the current values.
    pub fn read(&self) -> Durations {
        let mut count = 0;
        let up_to = self.buckets.each_ref().map(|bucket| {
            count += bucket.load(Relaxed);
            count
        });
        Durations { up_to, sum_us: self.sum_us.load(Relaxed) }
    }
}

impl Durations {
    /// Returns the number of durations.
    pub fn count(&self) -> u64 {
        self.up_to[BUCKETS - 1]
    }

    /// Estimates a quantile of the durations that were added since `earlier`, in microseconds. It
    /// is 0 without any.
    pub fn quantile_us(&self, earlier: &Durations, quantile: f64) -> f64 {
        let rank = quantile * (self.count() - earlier.count()) as f64;
        let mut lower = 0.0;
        let mut below = 0.0;

        for (at, bound) in BOUNDS_US.iter().enumerate() {
            let count = (self.up_to[at] - earlier.up_to[at]) as f64;
            if count >= rank {
                return lower + (*bound as f64 - lower) * (rank - below) / (count - below).max(1.0);
            }
            (lower, below) = (*bound as f64, count);
        }

        lower
    }
}

#[test]
fn quantiles_cover_only_the_newer_durations() {
    let histogram = Histogram::default();
    histogram.add(Duration::from_secs(60));
    let earlier = histogram.read();
    [100, 100, 600, 900].into_iter().for_each(|us| histogram.add(Duration::from_micros(us)));

    let now = histogram.read();
    assert_eq!((&now.up_to[..4], now.count(), now.sum_us), (&[2, 2, 2, 4][..], 5, 60_001_700));
    assert_eq!([0.5, 0.75].map(|quantile| now.quantile_us(&earlier, quantile)), [100.0, 750.0]);
    assert_eq!(
        (now.quantile_us(&Durations::default(), 0.99), now.quantile_us(&now, 0.5)),
        (30e6, 0.0)
    );
}
