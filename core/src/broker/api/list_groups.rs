//! ListGroups: the groups that this broker coordinates.

use crate::broker::coordinators::groups;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::wire::messages::list_groups::ListGroupsRequest;

/// Handles ListGroups. The group coordinator decides it in `group/describe_list_delete.rs`.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: ListGroupsRequest) {
    groups::group_request(context, parts, request.into());
}
