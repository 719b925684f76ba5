//! The replication throttle: how many bytes may be sent now to replicas that catch up, and when
//! more may be sent.

use std::time::Duration;

use quipu_protocol::time::Instant;

/// How long an unused rate can be saved up (Kafka: `replication.quota.window.size.seconds`).
const CREDIT: Duration = Duration::from_secs(1);
/// The longest time that sent bytes count (Kafka: `replication.quota.window.num` times the window
/// above). So a batch gets through from time to time, however large it is and however small the
/// rate.
const WINDOW: Duration = Duration::from_secs(11);
/// Once the quota is used up, this much must accumulate before the next records are sent. Otherwise
/// every small batch would be sent alone.
const PIECE: Duration = Duration::from_millis(100);

/// A rate in bytes per second, and how much of it is used (KIP-73; Kafka:
/// `ReplicationQuotaManager`). Batches are never split: if one exceeds the quota, the next has to
/// wait longer.
#[derive(Clone, Copy, Debug, Default)]
pub struct Quota {
    /// Bytes per second, or `None` for no limit.
    rate: Option<u64>,
    /// The rate is used up until this time. If it has passed, the rate has been unused since.
    used_until: Instant,
}

impl Quota {
    /// Creates an unused quota of this many bytes per second, or without a limit if `None`.
    pub fn new(rate: Option<u64>) -> Quota {
        Quota { rate, used_until: Instant::default() }
    }

    /// Sets the rate. A new rate starts unused. Returns whether the rate has changed.
    pub fn set(&mut self, rate: Option<u64>) -> bool {
        let other = rate != self.rate;
        if other {
            *self = Quota::new(rate);
        }
        other
    }

    /// Returns whether there is a limit.
    pub fn is_set(&self) -> bool {
        self.rate.is_some()
    }

    /// Returns how many bytes may be sent now. It is at least one, which permits one batch.
    ///
    /// # Errors
    /// If the quota is used up, returns when to ask again. This is always later than `now`.
    pub fn room(&self, now: Instant) -> Result<usize, Instant> {
        let Some(rate) = self.rate else { return Ok(usize::MAX) };
        let again = self.opens();
        if again > now {
            return Err(again);
        }
        let unused = u128::from(now.since(self.since(now)).as_micros() as u64);
        Ok(usize::try_from(u128::from(rate) * unused / 1_000_000).unwrap_or(usize::MAX).max(1))
    }

    /// Returns when the quota permits more bytes. This time may have passed.
    pub fn opens(&self) -> Instant {
        self.used_until + PIECE
    }

    /// Counts bytes that are sent.
    pub fn used(&mut self, now: Instant, bytes: usize) {
        if bytes > 0 && self.is_set() {
            self.used_until = (self.since(now) + self.takes(bytes)).min(now + WINDOW);
        }
    }

    /// Corrects the quota when `gone` bytes were sent, of `reserved` bytes that were counted
    /// before.
    pub fn settle(&mut self, now: Instant, reserved: usize, gone: usize) {
        if gone > reserved {
            self.used(now, gone - reserved);
        } else {
            self.used_until = self.used_until - self.takes(reserved - gone);
        }
    }

    fn since(&self, now: Instant) -> Instant {
        self.used_until.max(now - CREDIT)
    }

    /// Returns how long it takes to send this many bytes at the rate.
    fn takes(&self, bytes: usize) -> Duration {
        match self.rate {
            _ if bytes == 0 => Duration::ZERO,
            None => Duration::ZERO,
            Some(0) => WINDOW,
            Some(rate) => {
                let micros = (bytes as u128 * 1_000_000).div_ceil(u128::from(rate));
                Duration::from_micros(u64::try_from(micros).unwrap_or(u64::MAX)).min(WINDOW)
            }
        }
    }
}
