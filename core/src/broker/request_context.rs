//! What every handler gets with its request.

use std::sync::Arc;

use crate::broker::metadata::state::Metadata;
use crate::broker::reply::reply;
use crate::broker::step_context::StepContext;
use crate::caller::{Client, ReplyTo};
use crate::wire::Response;
use crate::wire::version_flags::VersionFlags;

/// A request that is authorized: its sender, and the step in which it is handled.
pub(crate) struct RequestContext<'a, 'step> {
    pub(crate) step: &'a mut StepContext<'step>,
    /// Where the response goes. A handler that answers in a later step keeps this.
    pub(crate) to: ReplyTo,
    pub(crate) client: &'a Arc<Client>,
    /// What the version of the request means.
    pub(crate) version_flags: VersionFlags,
}

impl<'step> RequestContext<'_, 'step> {
    /// Returns the same context for a call, after which the handler has more to do in this step.
    pub(crate) fn reborrow(&mut self) -> RequestContext<'_, 'step> {
        RequestContext {
            step: self.step,
            to: self.to,
            client: self.client,
            version_flags: self.version_flags,
        }
    }

    /// Answers the request now.
    #[inline]
    pub(crate) fn reply(self, metadata: &Metadata, response: Response) {
        reply(metadata, self.step, self.to, response);
    }
}
