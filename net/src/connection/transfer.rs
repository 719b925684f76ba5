//! The progress of a request or response that waits for its client.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Duration;

use quipu_protocol::time::Instant;

/// One direction of a connection. One task writes it, and the check of deadlines reads it.
#[derive(Debug, Default)]
pub(crate) struct Transfer {
    /// Microseconds of the monotonic clock. 0 while nothing is transferred.
    begun_at: AtomicU64,
    progressed_at: AtomicU64,
    bytes: AtomicUsize,
}

/// A transfer in progress.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnderWay {
    pub(crate) age: Duration,
    /// The time since its last byte.
    pub(crate) silence: Duration,
    /// The memory that it holds.
    pub(crate) bytes: usize,
}

impl Transfer {
    /// Notes that a transfer that holds `bytes` of memory has begun, or has made progress.
    pub(crate) fn go_on(&self, now: Instant, bytes: usize) {
        self.progressed_at.store(now.0, Relaxed);
        self.bytes.store(bytes, Relaxed);

        if self.begun_at.load(Relaxed) == 0 {
            self.begun_at.store(now.0.max(1), Relaxed);
        }
    }

    /// Notes that nothing waits for the client any more.
    pub(crate) fn end(&self) {
        self.begun_at.store(0, Relaxed);
    }

    /// Returns the transfer, if one is in progress.
    pub(crate) fn under_way(&self, now: Instant) -> Option<UnderWay> {
        let begun_at = self.begun_at.load(Relaxed);
        let progressed_at = self.progressed_at.load(Relaxed).max(begun_at);

        (begun_at != 0).then(|| UnderWay {
            age: now.since(Instant(begun_at)),
            silence: now.since(Instant(progressed_at)),
            bytes: self.bytes.load(Relaxed),
        })
    }
}
