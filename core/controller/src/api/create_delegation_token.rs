//! CreateDelegationToken (KIP-48, KIP-373): a token that logs in as its owner.

use quipu_metadata::Metadata;
use quipu_protocol::ids::base64;
use quipu_protocol::wire::messages::create_delegation_token::CreateDelegationTokenRequest;
use quipu_step::authorization::delegation_tokens::Tokens;
use quipu_step::authorization::refusals::refusal;
use quipu_step::request_context::RequestContext;

use crate::{ActiveController, security_changes};

/// Handles CreateDelegationToken.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    request: CreateDelegationTokenRequest,
) {
    let mut records = Vec::new();
    let decided = security_changes::check_security_level(metadata).and_then(|()| {
        let id = base64::encode16(&context.step.draw_bytes());
        let state = metadata.draft().security();
        Tokens::open(state, &metadata.config().security, context.client, context.step.now.wall)?
            .create(id, &request, &mut records)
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
