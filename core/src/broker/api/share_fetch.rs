//! ShareFetch (KIP-932): a member of a share group acquires records, and may acknowledge earlier
//! ones.

use crate::broker::authorization::refusals::refusal;
use crate::broker::parts::Parts;
use crate::broker::reply::reply;
use crate::broker::request_context::RequestContext;
use crate::broker::shares::requests::share_request;
use crate::broker::shares::state::ShareApi;
use crate::wire::messages::share_fetch::ShareFetchRequest;
use crate::wire::{ErrorCode, Request};

/// Handles ShareFetch.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: ShareFetchRequest) {
    let RequestContext { step, to, client, .. } = context;
    let result = share_request(parts, step, to, client, &request, ShareApi::Fetch);
    let Err((code, why)) = result else { return };

    let wait_ms = request.max_wait_ms;
    let refused = refusal(&Request::ShareFetch(request), code, &why);

    if code == ErrorCode::SHARE_SESSION_LIMIT_REACHED {
        parts.shares.refuse_later(step.now.mono, to, wait_ms, refused);
    } else {
        reply(&parts.metadata, step, to, refused);
    }
}
