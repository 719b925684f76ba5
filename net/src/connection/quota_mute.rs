//! Mutes a connection whose client is over its quota (KIP-219).

use std::sync::atomic::Ordering::Relaxed;

use quipu_protocol::time::Instant;

use crate::connection::state::Connection;
use crate::stats::add;

impl Connection {
    /// Mutes the client for that long: the broker reads nothing from it, as a response has
    /// announced (KIP-219).
    pub(crate) fn throttle(&self, ms: i32) {
        if ms > 0 {
            add(&self.shell.stats.throttled, 1);
            let until = self.shell.clock.mono().after_ms(i64::from(ms));
            self.muted_until.fetch_max(until.0, Relaxed);
        }
    }

    /// Returns the time until which this client is muted, if it is.
    pub(crate) fn muted_until(&self) -> Option<Instant> {
        match self.muted_until.load(Relaxed) {
            0 => None,
            until => Some(Instant(until)),
        }
    }
}
