//! One step of the state machine: its clocks and its effects.

use crate::broker::interface::{Caller, Effect, Note};
use crate::ids::ConnId;
use crate::time::Now;
use crate::wire::Response;

/// The context of a step: the current time, and the list that effects are appended to.
pub(crate) struct StepContext<'a> {
    /// Both clocks.
    pub(crate) now: Now,
    /// The effects of this step so far.
    pub(crate) out: &'a mut Vec<Effect>,
}

impl StepContext<'_> {
    /// Answers a request.
    pub(crate) fn reply(&mut self, to: Caller, response: Response) {
        self.out.push(Effect::Reply { to, response });
    }

    /// Closes a connection.
    pub(crate) fn close(&mut self, conn: ConnId, reason: impl Into<String>) {
        self.out.push(Effect::Close { conn, reason: reason.into() });
    }

    /// Logs a warning for the operator.
    pub(crate) fn warn(&mut self, text: impl Into<String>) {
        self.out.push(Effect::Note(Note::Warn(text.into())));
    }

    /// Logs a message that helps to investigate a problem.
    pub(crate) fn info(&mut self, text: impl Into<String>) {
        self.out.push(Effect::Note(Note::Info(text.into())));
    }

    /// Logs a change of the quorum or its brokers.
    pub(crate) fn cluster_changed(&mut self, text: impl Into<String>) {
        self.out.push(Effect::Note(Note::ClusterChanged(text.into())));
    }
}
