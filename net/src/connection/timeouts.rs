//! The timeouts of a client connection. They measure the time without progress, however long a
//! request or response takes.

use std::sync::atomic::Ordering::Relaxed;

use quipu_protocol::time::Instant;

use crate::connection::close_reason::{CloseReason, End};
use crate::connection::state::Connection;

/// The shared memory that a slow client holds, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Held {
    pub(crate) requests: usize,
    pub(crate) responses: usize,
    pub(crate) large: usize,
}

impl Connection {
    /// Notes that bytes were read or written.
    pub(crate) fn active(&self) {
        self.last_active.store(self.shell.clock.mono().0, Relaxed);
    }

    /// Returns why the connection must end, if it has made no progress for too long.
    pub(crate) fn overdue(&self, now: Instant) -> Option<End> {
        let limits = &self.shell.limits;
        if self.receiving.under_way(now).is_some_and(|it| it.silence >= limits.stalled_request) {
            return Some(CloseReason::RequestStalled.into());
        }

        // A socket takes more only when a good part of its buffers is free, so a client that reads
        // slowly can look silent for minutes.
        if self.sending.under_way(now).is_some_and(|it| it.silence >= limits.idle) {
            return Some(CloseReason::ResponsesUnread.into());
        }

        // A muted client is not idle: its requests wait unread.
        let active = self.last_active.load(Relaxed).max(self.muted_until.load(Relaxed));
        let idle = now.since(Instant(active));
        (idle >= limits.idle && !self.is_busy(now)).then_some(End::Idle(idle))
    }

    /// Returns the memory that the client holds, if a request or response of it takes long.
    pub(crate) fn held_if_slow(&self, now: Instant) -> Option<Held> {
        let limits = &self.shell.limits;
        let receiving = self.receiving.under_way(now).filter(|it| it.age >= limits.stalled_request);
        let sending = self.sending.under_way(now).filter(|it| it.age >= limits.stalled_answer);
        receiving.or(sending)?;

        // Requests keep their memory while their responses wait behind an unread one.
        let behind = sending.map_or(0, |_| self.outbox().replies.in_progress().2);
        Some(Held {
            requests: behind + receiving.map_or(0, |it| it.bytes),
            responses: sending.map_or(0, |it| it.bytes),
            large: self.large_bytes.load(Relaxed),
        })
    }

    /// Returns whether a request or its response is in progress.
    fn is_busy(&self, now: Instant) -> bool {
        self.outbox().replies.in_progress().0 > 0 || self.sending.under_way(now).is_some()
    }
}
