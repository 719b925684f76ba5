//! DescribeDelegationToken (KIP-48): the tokens that a client may see.

use quipu_metadata::Metadata;
use quipu_protocol::wire::messages::describe_delegation_token::DescribeDelegationTokenRequest;
use quipu_step::authorization::delegation_tokens::Tokens;
use quipu_step::request_context::RequestContext;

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

    context.reply_or_refuse(metadata, request.into(), described);
}
