//! SaslHandshake and SaslAuthenticate on a listener without SASL.

use quipu_metadata::Metadata;
use quipu_step::authorization::refusals::refusal;
use quipu_step::request_context::RequestContext;

use crate::wire::{ErrorCode, Request as Api};

/// Refuses SaslHandshake and SaslAuthenticate. On a listener with SASL, the connection answers them
/// itself.
pub(crate) fn handle(context: RequestContext, metadata: &Metadata, request: &Api) {
    let why = "This listener does not use SASL; correct security.protocol of the client.";

    context.reply(metadata, refusal(request, ErrorCode::ILLEGAL_SASL_STATE, why));
}
