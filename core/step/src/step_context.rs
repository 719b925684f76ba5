//! One step of the state machine: its clocks, and everything that leaves it.

use std::collections::VecDeque;
use std::time::Duration;

use quipu_base::caller::ReplyTo;
use quipu_base::status::{ClusterEvent, EventKind};
use quipu_protocol::ids::{BrokerId, Offset};
use quipu_protocol::mix::mix;
use quipu_protocol::time::{ClockStep, Instant, Now, Timestamp};

use crate::audit_log::{Audit, AuditLog};
use crate::history::History;
use crate::interface::{Effect, Note};
use crate::log_line::LogLine;
use crate::peer::message::{FromController, PeerMessage};
use crate::pending_replies::PendingReplies;
use crate::warning_limits::WarningLimits;

/// What the steps of a broker share: the state behind replies, messages, log lines and ids.
pub struct Outbox {
    me: BrokerId,
    /// The messages from this broker to itself, as when it is the active controller. The step
    /// handles them before it ends.
    own_messages: VecDeque<PeerMessage>,
    replies: PendingReplies,
    audit_log: AuditLog,
    warnings: WarningLimits,
    history: History,
    /// The entropy of this run, and how many numbers were drawn from it.
    seed: u64,
    draws: u64,
}

impl Outbox {
    /// Returns the state before the first step. `seed` is the entropy of the run.
    pub fn new(me: BrokerId, seed: u64) -> Outbox {
        Outbox {
            me,
            own_messages: VecDeque::new(),
            replies: PendingReplies::default(),
            audit_log: AuditLog::default(),
            warnings: WarningLimits::default(),
            history: History::default(),
            seed,
            draws: 0,
        }
    }

    /// Returns the recent elections, ISR changes and rebalances.
    pub fn history(&self) -> &History {
        &self.history
    }
}

/// The context of a step. Effects are only ever appended: nothing reads or changes them afterwards.
pub struct StepContext<'a> {
    /// Both clocks.
    pub now: Now,
    /// The time of the other brokers, if the wall clock is far behind it. Batches get this time, or
    /// retention would take them for old.
    pub corrected_wall: Option<Timestamp>,
    /// Whether records, producers and offsets may be deleted by their age.
    pub is_clock_trusted: bool,
    /// The recent step of the clock, which retention and compaction leave out instead of waiting.
    /// `None` if the other brokers do not agree with the clock.
    pub clock_step: Option<ClockStep>,
    /// For how long the next message of the active controller is overdue.
    pub controller_silence: Duration,
    outbox: &'a mut Outbox,
    out: &'a mut Vec<Effect>,
}

impl<'a> StepContext<'a> {
    /// Begins a step, whose effects are appended to `out`.
    pub fn new(now: Now, outbox: &'a mut Outbox, out: &'a mut Vec<Effect>) -> StepContext<'a> {
        StepContext {
            now,
            corrected_wall: None,
            is_clock_trusted: false,
            clock_step: None,
            controller_silence: Duration::ZERO,
            outbox,
            out,
        }
    }

    /// Asks the shell to do something.
    #[inline]
    pub fn emit(&mut self, effect: Effect) {
        self.out.push(effect);
    }

    /// Sends a message to a broker, which may be this one.
    pub fn send(&mut self, to: BrokerId, message: PeerMessage) {
        if to == self.outbox.me {
            self.outbox.own_messages.push_back(message);
        } else {
            self.emit(Effect::Send { to, message });
        }
    }

    /// Sends a message as the active controller.
    pub fn send_as_controller(&mut self, to: BrokerId, message: FromController) {
        self.send(to, PeerMessage::FromController(message));
    }

    /// Takes the next message that this broker has sent to itself.
    #[inline]
    pub fn next_own_message(&mut self) -> Option<PeerMessage> {
        self.outbox.own_messages.pop_front()
    }

    /// Returns whether such a message is queued.
    #[inline]
    pub fn has_own_messages(&self) -> bool {
        !self.outbox.own_messages.is_empty()
    }

    /// Returns what [`reply`](crate::reply::reply) needs to know about unanswered requests.
    #[inline]
    pub fn replies(&mut self) -> &mut PendingReplies {
        &mut self.outbox.replies
    }

    /// Ends a request without a response. A client's connection is closed; any other sender asks
    /// again.
    pub fn close(&mut self, to: ReplyTo, reason: impl Into<String>) {
        if let ReplyTo::Client(caller) = to {
            return self.emit(Effect::Close { conn: caller.conn, reason: reason.into() });
        }

        self.outbox.replies.abandon(to);
        self.audit().abandoned(to);
    }

    /// Returns the audit log.
    #[inline]
    pub fn audit(&mut self) -> Audit<'_> {
        self.outbox.audit_log.at(self.now.mono, self.out)
    }

    /// Reports an event. A warning that was repeated too often is dropped.
    #[inline]
    pub fn note(&mut self, note: Note) {
        if let Note::Warn(line) | Note::LeaderLacksCommitted(line) = &note
            && !self.outbox.warnings.allows(self.now.mono, line)
        {
            return;
        }

        self.emit(Effect::Note(note));
    }

    /// Logs a warning for the operator.
    pub fn warn(&mut self, text: impl Into<LogLine>) {
        self.note(Note::Warn(text.into()));
    }

    /// Logs a message that helps to investigate a problem.
    pub fn info(&mut self, text: impl Into<LogLine>) {
        self.note(Note::Info(text.into()));
    }

    /// Logs a change of the quorum or its brokers.
    pub fn cluster_changed(&mut self, text: impl Into<LogLine>) {
        self.note(Note::ClusterChanged(text.into()));
    }

    /// Adds an event to the history. `position` is that of a change in the metadata log.
    pub fn note_event(&mut self, kind: EventKind, position: Option<Offset>, text: String) {
        self.outbox.history.note(ClusterEvent { at: self.now.wall, position, kind, text });
    }

    /// Returns the recent elections, ISR changes and rebalances.
    pub fn history(&self) -> &History {
        &self.outbox.history
    }

    /// Returns a number that this run has not drawn before: a hash of the run's seed and a counter.
    pub fn draw(&mut self) -> u64 {
        self.outbox.draws += 1;
        mix(self.outbox.seed ^ mix(self.outbox.draws))
    }

    /// Returns sixteen bytes for an id.
    pub fn draw_bytes(&mut self) -> [u8; 16] {
        (u128::from(self.draw()) << 64 | u128::from(self.draw())).to_be_bytes()
    }
}

/// Returns the earliest of some deadlines.
#[inline]
pub fn earliest<const N: usize>(deadlines: [Option<Instant>; N]) -> Option<Instant> {
    deadlines.into_iter().fold(None, |one, other| match (one, other) {
        (Some(one), Some(other)) => Some(Instant::min(one, other)),
        _ => one.or(other),
    })
}
