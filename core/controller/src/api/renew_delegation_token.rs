//! RenewDelegationToken (KIP-48): a later expiry for a token.

use quipu_metadata::Metadata;
use quipu_protocol::wire::messages::renew_delegation_token::RenewDelegationTokenRequest;
use quipu_step::authorization::delegation_tokens::Tokens;
use quipu_step::authorization::refusals::refusal;
use quipu_step::request_context::RequestContext;

use crate::{ActiveController, security_changes};

/// Handles RenewDelegationToken.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    request: RenewDelegationTokenRequest,
) {
    let mut records = Vec::new();
    let decided = security_changes::check_security_level(metadata).and_then(|()| {
        let state = metadata.draft().security();
        Tokens::open(state, &metadata.config().security, context.client, context.step.now.wall)?
            .renew(&request, &mut records)
    });

    match decided {
        Ok(response) => security_changes::commit_security(
            context,
            metadata,
            controller,
            records,
            response.into(),
        ),
        Err((code, why)) => context.reply(metadata, refusal(&request.into(), code, &why)),
    }
}
