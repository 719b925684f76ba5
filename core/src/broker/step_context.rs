//! One step of the state machine: its clocks, and everything that leaves it.

use std::collections::VecDeque;

use crate::broker::audit_log::{Audit, AuditLog};
use crate::broker::history::{ClusterEvent, EventKind, History};
use crate::broker::interface::{Effect, Note};
use crate::broker::log_line::LogLine;
use crate::broker::pending_replies::PendingReplies;
use crate::broker::warning_limits::WarningLimits;
use crate::caller::ReplyTo;
use crate::ids::{BrokerId, Offset};
use crate::mix::mix;
use crate::peer::message::{FromController, PeerMessage};
use crate::time::{Now, Timestamp};

/// What the steps of a broker share: the state behind replies, messages, log lines and ids.
pub(crate) struct Outbox {
    me: BrokerId,
    /// The messages from this broker to itself, as when it is the active controller. The step
    /// handles them before it ends.
    own_messages: VecDeque<PeerMessage>,
    replies: PendingReplies,
    audit_log: AuditLog,
    warnings: WarningLimits,
    pub(super) history: History,
    /// The entropy of this run, and how many numbers were drawn from it.
    seed: u64,
    draws: u64,
}

impl Outbox {
    pub(crate) fn new(me: BrokerId, seed: u64) -> Outbox {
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
}

/// The context of a step. Effects are only ever appended: nothing reads or changes them afterwards.
pub(crate) struct StepContext<'a> {
    /// Both clocks.
    pub(crate) now: Now,
    /// The time of the other brokers, if the wall clock is far behind it. Batches get this time, or
    /// retention would take them for old.
    pub(crate) corrected_wall: Option<Timestamp>,
    outbox: &'a mut Outbox,
    out: &'a mut Vec<Effect>,
}

impl<'a> StepContext<'a> {
    pub(crate) fn new(
        now: Now,
        outbox: &'a mut Outbox,
        out: &'a mut Vec<Effect>,
    ) -> StepContext<'a> {
        StepContext { now, corrected_wall: None, outbox, out }
    }

    /// Asks the shell to do something.
    #[inline]
    pub(crate) fn emit(&mut self, effect: Effect) {
        self.out.push(effect);
    }

    /// Returns the effects so far.
    #[cfg(test)]
    pub(crate) fn effects(&mut self) -> &mut Vec<Effect> {
        self.out
    }

    /// Sends a message to a broker, which may be this one.
    pub(crate) fn send(&mut self, to: BrokerId, message: PeerMessage) {
        if to == self.outbox.me {
            self.outbox.own_messages.push_back(message);
        } else {
            self.emit(Effect::Send { to, message });
        }
    }

    /// Sends a message as the active controller.
    pub(crate) fn send_as_controller(&mut self, to: BrokerId, message: FromController) {
        self.send(to, PeerMessage::FromController(message));
    }

    /// Takes the next message that this broker has sent to itself.
    #[inline]
    pub(crate) fn next_own_message(&mut self) -> Option<PeerMessage> {
        self.outbox.own_messages.pop_front()
    }

    #[inline]
    pub(crate) fn has_own_messages(&self) -> bool {
        !self.outbox.own_messages.is_empty()
    }

    /// Returns what [`reply`](crate::broker::reply::reply) needs to know about unanswered requests.
    #[inline]
    pub(crate) fn replies(&mut self) -> &mut PendingReplies {
        &mut self.outbox.replies
    }

    /// Ends a request without a response. A client's connection is closed; any other sender asks
    /// again.
    pub(crate) fn close(&mut self, to: ReplyTo, reason: impl Into<String>) {
        if let ReplyTo::Client(caller) = to {
            return self.emit(Effect::Close { conn: caller.conn, reason: reason.into() });
        }

        self.outbox.replies.abandon(to);
        self.audit().abandoned(to);
    }

    #[inline]
    pub(crate) fn audit(&mut self) -> Audit<'_> {
        self.outbox.audit_log.at(self.now.mono, self.out)
    }

    /// Reports an event. A warning that was repeated too often is dropped.
    #[inline]
    pub(crate) fn note(&mut self, note: Note) {
        if let Note::Warn(line) | Note::LeaderLacksCommitted(line) = &note
            && !self.outbox.warnings.allows(self.now.mono, line)
        {
            return;
        }

        self.emit(Effect::Note(note));
    }

    /// Logs a warning for the operator.
    pub(crate) fn warn(&mut self, text: impl Into<LogLine>) {
        self.note(Note::Warn(text.into()));
    }

    /// Logs a message that helps to investigate a problem.
    pub(crate) fn info(&mut self, text: impl Into<LogLine>) {
        self.note(Note::Info(text.into()));
    }

    /// Logs a change of the quorum or its brokers.
    pub(crate) fn cluster_changed(&mut self, text: impl Into<LogLine>) {
        self.note(Note::ClusterChanged(text.into()));
    }

    /// Adds an event to the history. `position` is that of a change in the metadata log.
    pub(crate) fn note_event(&mut self, kind: EventKind, position: Option<Offset>, text: String) {
        self.outbox.history.note(ClusterEvent { at: self.now.wall, position, kind, text });
    }

    pub(crate) fn history(&self) -> &History {
        &self.outbox.history
    }

    /// Returns a number that this run has not drawn before: a hash of the run's seed and a counter.
    pub(crate) fn draw(&mut self) -> u64 {
        self.outbox.draws += 1;
        mix(self.outbox.seed ^ mix(self.outbox.draws))
    }

    /// Returns sixteen bytes for an id.
    pub(crate) fn draw_bytes(&mut self) -> [u8; 16] {
        (u128::from(self.draw()) << 64 | u128::from(self.draw())).to_be_bytes()
    }
}
