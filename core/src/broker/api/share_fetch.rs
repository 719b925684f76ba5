//! ShareFetch (KIP-932): a member of a share group acquires records, and may acknowledge earlier
//! ones.

use crate::broker::authorization::refusals::refusal;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::broker::shares;
use crate::broker::shares::state::ShareApi;
use crate::wire::Request;
use crate::wire::messages::share_fetch::ShareFetchRequest;

/// Handles ShareFetch.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: ShareFetchRequest) {
    if let Err((code, why)) = shares::requests::share_request(
        parts,
        context.step,
        context.to,
        context.client,
        &request,
        ShareApi::Fetch,
    ) {
        context.reply(&parts.metadata, refusal(&Request::ShareFetch(request), code, &why));
    }
}
