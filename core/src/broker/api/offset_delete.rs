//! OffsetDelete: deletes a group's offsets of topics that it does not subscribe to (KIP-496).

use crate::broker::coordinators::groups;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::wire::messages::offset_delete::OffsetDeleteRequest;

/// Handles OffsetDelete. The group coordinator decides it in `group/offsets/delete.rs`.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: OffsetDeleteRequest) {
    groups::group_request(context, parts, request.into());
}
