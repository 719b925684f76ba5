//! What the coordinators use of their broker during a step, and the sender of a request.

use std::sync::Arc;

use quipu_base::caller::{Client, ReplyTo};
use quipu_metadata::Metadata;
use quipu_protocol::wire::Response;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_replicas::CoordinatorLogs;
use quipu_step::reply::reply;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;

/// The parts of this broker that the coordinators work with, and the current step.
pub(crate) struct Node<'a, 'step> {
    pub metadata: &'a Metadata,
    pub replicas: &'a mut dyn CoordinatorLogs,
    pub step: &'a mut StepContext<'step>,
}

impl Node<'_, '_> {
    /// Answers a request now.
    pub(crate) fn reply(&mut self, to: ReplyTo, response: impl Into<Response>) {
        reply(self.metadata, self.step, to, response.into());
    }
}

/// The sender of a request. Unlike a [`RequestContext`], it may outlast the step.
#[derive(Clone, Debug)]
pub(crate) struct Requester {
    pub to: ReplyTo,
    pub client: Arc<Client>,
    pub version_flags: VersionFlags,
}

impl Requester {
    pub(crate) fn of(context: &RequestContext) -> Requester {
        let client = Arc::clone(context.client);
        Requester { to: context.to, client, version_flags: context.version_flags }
    }
}
