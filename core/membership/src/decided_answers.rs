//! The responses of the active controller that wait until its decisions are committed.
//!
//! If another node takes over, such a decision may still be committed. So the response to a client
//! of this broker waits until this log matches that of the next leader, and its request is forwarded
//! there if the decision was lost.

use std::collections::VecDeque;

use quipu_base::caller::ReplyTo;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{ConnId, Offset};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::Response;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;

use crate::{Membership, forwarding};

/// The reason for requests that this broker cannot answer any more.
pub(crate) const DEPOSED: &str = "another broker is the active controller now";

/// The responses that wait, in the order of their decisions.
#[derive(Default)]
pub(crate) struct DecidedAnswers(VecDeque<DecidedAnswer>);

struct DecidedAnswer {
    to: ReplyTo,
    response: Box<Response>,
    /// The end of the decisions that it depends on.
    end: Offset,
    /// Set once another node leads.
    deadline: Option<Instant>,
}

impl DecidedAnswer {
    /// Closes the connection: these responses have no field for the error, and the client finds out by asking again.
    fn refuse(&self, step: &mut StepContext, why: &str) {
        step.close(
            self.to,
            format!("a {} request cannot be answered: {why}", self.response.key().name()),
        );
    }
}

impl DecidedAnswers {
    /// Keeps the responses to this broker's own clients when it ceases to lead, and refuses the others.
    pub(crate) fn deposed(&mut self, step: &mut StepContext) {
        for mut answer in std::mem::take(&mut self.0) {
            if step.replies().undecided.contains_key(&answer.to) {
                answer.deadline.get_or_insert(step.now.mono.after_ms(forwarding::PATIENCE_MS));
                self.0.push_back(answer);
            } else {
                answer.refuse(step, DEPOSED);
            }
        }
    }

    /// Refuses all requests, because it is unknown what becomes of their decisions.
    pub(crate) fn refuse_all(&mut self, step: &mut StepContext, why: &str) {
        for answer in self.0.drain(..) {
            answer.refuse(step, why);
        }
    }

    pub(crate) fn callers(&self) -> impl Iterator<Item = ReplyTo> {
        self.0.iter().map(|answer| answer.to)
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.0.front()?.deadline
    }

    pub(crate) fn time_out(&mut self, step: &mut StepContext) {
        let now = step.now.mono;

        while let Some(answer) = self.0.pop_front_if(|it| it.deadline.is_some_and(|at| at <= now)) {
            step.close(
                answer.to,
                format!("a {} request was not answered in time", answer.response.key().name()),
            );
        }
    }

    pub(crate) fn gone(&mut self, conn: ConnId) {
        self.0.retain(|answer| !answer.to.is_on(conn));
    }
}

impl Membership {
    /// Keeps a response until the metadata log is committed up to `end`.
    pub fn answer_once_committed(&mut self, to: ReplyTo, response: Box<Response>, end: Offset) {
        let waiting = &mut self.decided_answers.0;
        assert!(waiting.back().is_none_or(|last| last.end <= end), "decisions end at {end} again");

        waiting.push_back(DecidedAnswer { to, response, end, deadline: None });
    }

    /// Takes the next response whose decisions are below a high watermark.
    pub fn next_committed_answer(&mut self, high_watermark: Offset) -> Option<(ReplyTo, Response)> {
        let answer = self.decided_answers.0.pop_front_if(|it| it.end <= high_watermark)?;
        Some((answer.to, *answer.response))
    }
}

/// Forwards the requests whose decisions were truncated, and so never committed, to the next active controller.
pub(crate) fn forward_truncated(
    metadata: &Metadata,
    membership: &mut Membership,
    step: &mut StepContext,
    to: Offset,
) {
    let waiting = &mut membership.decided_answers.0;
    let truncated = waiting.split_off(waiting.partition_point(|it| it.end <= to));

    for answer in truncated {
        match step.replies().undecided.remove(&answer.to) {
            Some((client, api)) => {
                let version_flags = VersionFlags::default();
                membership.forward(
                    RequestContext { step, to: answer.to, client: &client, version_flags },
                    metadata,
                    &api,
                );
            }
            None => answer.refuse(step, DEPOSED),
        }
    }
}
