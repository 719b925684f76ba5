//! The answers that a leader has sent to one follower, and that the follower has not acknowledged
//! yet.
//!
//! Within its [`Window`], a follower gets further answers while earlier ones are in flight, so
//! that a round trip limits neither latency nor throughput.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use quipu_protocol::ids::LogId;
use quipu_protocol::time::Instant;

use crate::replica::divergence::OffsetAndEpoch;
use crate::replica::messages::Window;

/// The least time between two answers in flight. What arrives meanwhile shares one answer. On a
/// link with a shorter round trip, waiting for the acknowledgement does the same without a timer.
const PAUSE: Duration = Duration::from_millis(1);

/// The most answers in flight.
const MAX_ANSWERS: usize = 256;

/// Beyond one full answer, no more bytes are in flight than the follower has acknowledged in about
/// this time. More would only queue up on a slow link, and delay the answer to a new fetch beyond
/// its timeout.
const QUEUE_TIME: Duration = Duration::from_millis(500);

/// The unacknowledged answers to one follower.
#[derive(Clone, Debug, Default)]
pub(super) struct AnswerWindow {
    /// The bytes that the follower allows in flight.
    offered: usize,
    /// The most record bytes in one answer.
    answer_bytes: usize,
    in_flight: VecDeque<InFlight>,
    in_flight_bytes: usize,
    /// The number of the last answer.
    last: u64,
    /// True while the records of the last answer are read from disk.
    is_preparing: bool,
    paused_until: Option<Instant>,
    /// True if the last acknowledgement came within `PAUSE`.
    is_near: bool,
    /// The bytes that were acknowledged in about the last `QUEUE_TIME`, as of `acknowledged_at`.
    recent_bytes: usize,
    acknowledged_at: Instant,
}

#[derive(Clone, Debug)]
struct InFlight {
    number: u64,
    sent_at: Instant,
    bytes: usize,
    /// The end of each of the follower's logs after this answer.
    ends: Vec<(LogId, OffsetAndEpoch)>,
}

impl AnswerWindow {
    /// Handles a fetch. Returns the log ends that the follower should have after the answers that
    /// it acknowledges, each with the number of the answer that leads there.
    pub(super) fn fetched(
        &mut self,
        now: Instant,
        window: Window,
        answer_bytes: u32,
    ) -> BTreeMap<LogId, (u64, OffsetAndEpoch)> {
        self.offered = window.bytes as usize;
        self.answer_bytes = answer_bytes as usize;

        let remembered = QUEUE_TIME.saturating_sub(now.since(self.acknowledged_at));
        self.recent_bytes =
            (self.recent_bytes as u128 * remembered.as_micros() / QUEUE_TIME.as_micros()) as usize;
        self.acknowledged_at = now;

        let mut ends = BTreeMap::new();
        while let Some(answer) = self.in_flight.pop_front_if(|answer| answer.number <= window.taken)
        {
            self.in_flight_bytes -= answer.bytes;
            self.recent_bytes += answer.bytes;
            self.is_near = now.since(answer.sent_at) < PAUSE;
            ends.extend(answer.ends.into_iter().map(|(log, end)| (log, (answer.number, end))));
        }

        if self.in_flight.is_empty() {
            self.is_preparing = false;
            self.paused_until = None;
        }
        ends
    }

    /// Returns the most record bytes for the next answer, or `None` if it must wait for an
    /// acknowledgement.
    pub(super) fn room(&self) -> Option<usize> {
        if self.is_empty() {
            return Some(self.answer_bytes);
        }
        if self.is_preparing || self.is_near || self.in_flight.len() >= MAX_ANSWERS {
            return None;
        }

        let limit = self.offered.min(self.answer_bytes + self.recent_bytes);
        let free = limit.saturating_sub(self.in_flight_bytes);
        (free > 0).then_some(free.min(self.answer_bytes))
    }

    /// Returns whether an answer may be sent now.
    pub(super) fn is_open(&self, now: Instant) -> bool {
        self.room().is_some() && self.paused_until.is_none_or(|until| until <= now)
    }

    /// Returns the end of the pause after the last answer, unless the leader has looked for new
    /// results since.
    pub(super) fn paused_until(&self) -> Option<Instant> {
        self.paused_until
    }

    /// Notes that the leader looks for new results.
    pub(super) fn end_pause(&mut self) {
        self.paused_until = None;
    }

    /// Returns whether every answer is acknowledged.
    pub(super) fn is_empty(&self) -> bool {
        self.in_flight.is_empty()
    }

    /// Begins the next answer, and returns its number. No other answer begins until this one is
    /// sent.
    pub(super) fn begin(&mut self, now: Instant) -> u64 {
        self.last += 1;
        self.in_flight.push_back(InFlight {
            number: self.last,
            sent_at: now,
            bytes: 0,
            ends: Vec::new(),
        });

        self.is_preparing = true;
        self.last
    }

    /// Notes that the answer that was begun is sent, with so many record bytes, and where it takes
    /// the follower's logs.
    pub(super) fn sent(&mut self, now: Instant, bytes: usize, ends: Vec<(LogId, OffsetAndEpoch)>) {
        let is_alone = self.in_flight.len() == 1;
        let Some(answer) = self.in_flight.back_mut() else { return };

        *answer = InFlight { number: answer.number, sent_at: now, bytes, ends };
        self.in_flight_bytes += bytes;
        self.is_preparing = false;

        // A new high watermark comes just before the next record of a producer that has waited for
        // it.
        if bytes > 0 || !is_alone {
            self.paused_until = Some(now + PAUSE);
        }
    }
}
