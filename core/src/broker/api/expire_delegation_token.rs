//! ExpireDelegationToken (KIP-48): an earlier expiry for a token, or its removal.

use crate::broker::authorization::delegation_tokens::Tokens;
use crate::broker::authorization::refusals::refusal;
use crate::broker::controller::security_changes;
use crate::broker::controller::state::ActiveController;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::request_context::RequestContext;
use crate::wire::messages::expire_delegation_token::ExpireDelegationTokenRequest;

/// Handles ExpireDelegationToken.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &ActiveController,
    logs: &mut Logs,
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
            logs,
            records,
            response.into(),
        ),
        Err((code, why)) => context.reply(metadata, refusal(&request.into(), code, &why)),
    }
}
