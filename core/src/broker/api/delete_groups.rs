//! DeleteGroups: deletes groups without members, and their offsets.

use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::broker::shares::admin_offsets;
use crate::wire::messages::delete_groups::DeleteGroupsRequest;

/// Handles DeleteGroups. The progress of share groups is deleted first, and then the group
/// coordinator decides.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: DeleteGroupsRequest) {
    admin_offsets::begin(context, parts, request.into());
}
