//! ExpireDelegationToken (KIP-48): an earlier expiry for a token, or its removal.

use quipu_metadata::Metadata;
use quipu_protocol::wire::messages::expire_delegation_token::ExpireDelegationTokenRequest;
use quipu_step::authorization::delegation_tokens::Tokens;
use quipu_step::authorization::refusals::refusal;
use quipu_step::request_context::RequestContext;

use crate::{ActiveController, security_changes};

/// Handles ExpireDelegationToken.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    request: ExpireDelegationTokenRequest,
) {
    let mut records = Vec::new();
    let decided = security_changes::check_security_level(metadata).and_then(|()| {
        let state = metadata.draft().security();
        Tokens::open(state, &metadata.config().security, context.client, context.step.now.wall)?
            .expire(&request, &mut records)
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
