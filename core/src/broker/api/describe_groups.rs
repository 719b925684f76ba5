//! DescribeGroups: the states and members of classic groups.

use crate::broker::coordinators::groups;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::wire::messages::describe_groups::DescribeGroupsRequest;

/// Handles DescribeGroups. The group coordinator decides it in `group/describe_list_delete.rs`.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: DescribeGroupsRequest) {
    groups::group_request(context, parts, request.into());
}
