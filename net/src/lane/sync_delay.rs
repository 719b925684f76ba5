//! The pause before a round of the lane, so that one sync serves many small requests.
//!
//! Clients that each wait for their response fall into two halves: while the requests of one half
//! are synced, those of the other half are queued, and each round syncs every file for half of the
//! clients only. The first half sends again as soon as it is answered. A short pause, a fraction of
//! the time of a sync, brings both halves into the same round from then on.

use std::time::Duration;

/// A round with more bytes than this is worth its sync. A pause would only leave the disk idle.
const SMALL_BYTES: usize = 256 * 1024;
/// Rounds shorter than this get no pause: there is little to save, and a sleep could not be short
/// enough.
const SLOW_FROM: Duration = Duration::from_micros(250);
/// A pause takes one in so many parts of the duration of the last round.
const PART: u32 = 4;
/// The longest pause. One slow sync does not mean that the next ones are slow too.
const LONGEST: Duration = Duration::from_millis(1);

/// The size and duration of the last round.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    bytes: usize,
    took: Duration,
}

impl Pace {
    /// Notes that a round of `bytes` bytes is done.
    pub(crate) fn done(&mut self, bytes: usize, took: Duration) {
        *self = Pace { bytes, took };
    }

    /// Returns how long to wait before the next round, which has `queued` bytes so far.
    pub(crate) fn pause(&mut self, queued: usize) -> Option<Duration> {
        let last = std::mem::take(self);
        let pays = last.took >= SLOW_FROM && last.bytes > 0 && last.bytes <= SMALL_BYTES;
        (pays && queued > 0 && queued <= SMALL_BYTES).then(|| (last.took / PART).min(LONGEST))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(bytes: usize, took_us: u64) -> Pace {
        let mut pace = Pace::default();
        pace.done(bytes, Duration::from_micros(took_us));
        pace
    }

    #[test]
    fn round_waits_for_small_requests_of_clients_that_it_answered() {
        assert_eq!(after(6_000, 1_000).pause(6_000), Some(Duration::from_micros(250)));
        assert_eq!(after(6_000, 60_000_000).pause(6_000), Some(LONGEST));
    }

    #[test]
    fn round_of_a_single_client_does_not_wait() {
        assert_eq!(after(200, 1_000).pause(0), None);
    }

    #[test]
    fn large_rounds_and_fast_disks_do_not_wait() {
        assert_eq!(after(1 << 20, 1_000).pause(6_000), None);
        assert_eq!(after(6_000, 1_000).pause(1 << 20), None);
        assert_eq!(after(6_000, 100).pause(6_000), None);
    }

    #[test]
    fn each_round_waits_at_most_once() {
        let mut pace = after(6_000, 1_000);
        assert!(pace.pause(6_000).is_some());
        assert_eq!(pace.pause(12_000), None);
    }
}
