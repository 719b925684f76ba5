//! LeaveGroup: members leave a classic group, or an operator removes them.

use crate::broker::coordinators::groups;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::wire::messages::leave_group::LeaveGroupRequest;

/// Handles LeaveGroup. The group coordinator decides it in `group/classic/leave.rs`.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: LeaveGroupRequest) {
    groups::group_request(context, parts, request.into());
}
