//! The time that a broker waits before it connects to another broker again.

use std::time::Duration;

use quipu_protocol::ids::BrokerId;
use quipu_protocol::mix::mix;

/// The shortest and the longest wait. The actual wait is up to one half shorter, at random.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// The wait after the first failed attempt.
    pub first: Duration,
    /// The longest wait after many failed attempts.
    pub longest: Duration,
}

impl Default for Backoff {
    /// The first wait is short: a process that has died refuses new connections just after its old
    /// ones broke. The sooner this is noticed, the sooner other brokers become leaders of its
    /// partitions.
    fn default() -> Backoff {
        Backoff { first: Duration::from_millis(5), longest: Duration::from_secs(1) }
    }
}

impl Backoff {
    /// Returns the wait after `failed` failed attempts in a row. It doubles each time, and differs
    /// between brokers, so that brokers which lost the same peer do not all reconnect at the same
    /// moment. `seed` belongs to the broker that connects.
    pub fn pause(&self, seed: u64, to: BrokerId, failed: u32) -> Duration {
        let doublings = failed.saturating_sub(1).min(31);
        let whole = self.first.saturating_mul(1 << doublings).min(self.longest);
        let chance = mix(mix(seed ^ mix(to.0 as u64)) ^ u64::from(failed));
        let half_us = whole.as_micros() as u64 / 2;
        Duration::from_micros(half_us + chance % (half_us + 1))
    }
}
