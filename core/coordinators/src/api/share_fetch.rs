//! ShareFetch (KIP-932): a member of a share group acquires records, and may acknowledge earlier
//! ones.

use quipu_metadata::Metadata;
use quipu_protocol::wire::messages::share_fetch::ShareFetchRequest;
use quipu_protocol::wire::{ErrorCode, Request};
use quipu_replicas::Replicas;
use quipu_step::authorization::refusals::refusal;
use quipu_step::request_context::RequestContext;

use crate::Coordinators;
use crate::share_partitions::ShareApi;
use crate::share_partitions::requests::share_request;

/// Handles ShareFetch.
pub(crate) fn handle(
    mut context: RequestContext,
    metadata: &Metadata,
    replicas: &Replicas,
    coordinators: &mut Coordinators,
    request: ShareFetchRequest,
) {
    let result = share_request(
        &mut context,
        metadata,
        replicas,
        &mut coordinators.shares,
        &request,
        ShareApi::Fetch,
    );
    let Err((code, why)) = result else { return };

    let wait_ms = request.max_wait_ms;
    let refused = refusal(&Request::ShareFetch(request), code, &why);

    if code == ErrorCode::SHARE_SESSION_LIMIT_REACHED {
        coordinators.shares.refuse_later(context.step.now.mono, context.to, wait_ms, refused);
    } else {
        context.reply(metadata, refused);
    }
}
