//! SaslHandshake and SaslAuthenticate on a listener without SASL.

use crate::broker::authorization::refusals::refusal;
use crate::broker::metadata::state::Metadata;
use crate::broker::request_context::RequestContext;
use crate::wire::{ErrorCode, Request as Api};

/// Refuses SaslHandshake and SaslAuthenticate. On a listener with SASL, the connection answers them
/// itself.
pub(crate) fn handle(context: RequestContext, metadata: &Metadata, request: &Api) {
    let why = "This listener does not use SASL; correct security.protocol of the client.";

    context.reply(metadata, refusal(request, ErrorCode::ILLEGAL_SASL_STATE, why));
}
