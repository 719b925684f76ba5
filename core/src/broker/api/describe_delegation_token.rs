//! DescribeDelegationToken (KIP-48): the tokens that a client may see.

use crate::broker::authorization::delegation_tokens::Tokens;
use crate::broker::authorization::refusals::refusal;
use crate::broker::metadata::state::Metadata;
use crate::broker::request_context::RequestContext;
use crate::wire::messages::describe_delegation_token::DescribeDelegationTokenRequest;

/// Handles DescribeDelegationToken.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    request: DescribeDelegationTokenRequest,
) {
    let state = metadata.image().security();
    let described =
        Tokens::open(state, &metadata.config().security, context.client, context.step.now.wall)
            .map(|tokens| tokens.describe(&request, &metadata.access(context.client)));

    let response = match described {
        Ok(response) => response.into(),
        Err((code, why)) => refusal(&request.into(), code, &why),
    };
    context.reply(metadata, response);
}
