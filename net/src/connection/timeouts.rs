//! The timeouts of a client connection: it is closed when it is idle, or when its client stops in
//! the middle of a request or a response.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use quipu_core::time::Instant;

use crate::connection::close_reason::{CloseReason, End};
use crate::connection::state::Connection;

impl Connection {
    /// Notes that bytes were read or written.
    pub(crate) fn active(&self) {
        self.last_active.store(self.shell.clock.mono().0, Relaxed);
    }

    /// Sets the deadline for more bytes of the request that is arriving.
    pub(crate) fn expect_bytes(&self, by: Option<Instant>) {
        self.read_deadline.store(by.map_or(0, |by| by.0), Relaxed);
    }

    /// Sets the deadline by which the client must have read some of its response.
    pub(crate) fn expect_reader(&self, by: Option<Instant>) {
        self.write_deadline.store(by.map_or(0, |by| by.0), Relaxed);
    }

    /// Returns why the connection must end, if a deadline has passed.
    pub(crate) fn overdue(&self, now: Instant) -> Option<End> {
        // Loaded once: it may be reset to 0 at any moment, and 0 would count as passed.
        let passed = |deadline: &AtomicU64| (1..=now.0).contains(&deadline.load(Relaxed));
        if passed(&self.read_deadline) {
            return Some(CloseReason::RequestStalled.into());
        }
        if passed(&self.write_deadline) {
            return Some(CloseReason::ResponsesUnread.into());
        }

        // A muted client is not idle: its requests wait unread.
        let active = self.last_active.load(Relaxed).max(self.muted_until.load(Relaxed));
        let idle = now.since(Instant(active));
        (idle >= self.shell.limits.idle && !self.is_waiting()).then_some(End::Idle(idle))
    }

    /// Returns whether a request is in progress.
    fn is_waiting(&self) -> bool {
        self.outbox().replies.in_progress().0 > 0
    }
}
