//! OffsetFetch: the committed offsets of groups.

use crate::broker::coordinators::groups;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::wire::messages::offset_fetch::OffsetFetchRequest;

/// Handles OffsetFetch. The group coordinator decides it in `group/offsets/fetch.rs`.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: OffsetFetchRequest) {
    groups::offset_request(context, parts, request.into());
}
