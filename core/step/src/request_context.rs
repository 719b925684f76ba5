//! What every handler gets with its request.

use std::sync::Arc;

use quipu_base::caller::{Client, ReplyTo};
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{Request as Api, Response};

use crate::authorization::refusals::refusal;
use crate::reply::reply;
use crate::step_context::StepContext;

/// A request that is authorized: its sender, and the step in which it is handled.
pub struct RequestContext<'a, 'step> {
    /// The step.
    pub step: &'a mut StepContext<'step>,
    /// Where the response goes. A handler that answers in a later step keeps this.
    pub to: ReplyTo,
    /// Who has sent the request.
    pub client: &'a Arc<Client>,
    /// What the version of the request means.
    pub version_flags: VersionFlags,
}

impl<'step> RequestContext<'_, 'step> {
    /// Returns the same context for a call, after which the handler has more to do in this step.
    pub fn reborrow(&mut self) -> RequestContext<'_, 'step> {
        RequestContext {
            step: self.step,
            to: self.to,
            client: self.client,
            version_flags: self.version_flags,
        }
    }

    /// Answers the request now.
    #[inline]
    pub fn reply(self, metadata: &Metadata, response: Response) {
        reply(metadata, self.step, self.to, response);
    }

    /// Answers the request now, or refuses all of its parts with the error.
    pub fn reply_or_refuse(
        self,
        metadata: &Metadata,
        api: Api,
        result: Result<impl Into<Response>, ApiError>,
    ) {
        let response = result.map_or_else(|(code, why)| refusal(&api, code, &why), Into::into);
        self.reply(metadata, response);
    }

    /// Closes the connection of a request that has no handler here.
    pub fn refuse_misrouted(self) {
        self.step.close(self.to, "this request is answered by the connection, not by the machine");
    }
}
