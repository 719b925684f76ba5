//! JoinGroup: a member joins a classic group, which starts a rebalance.

use crate::broker::coordinators::groups;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::wire::messages::join_group::JoinGroupRequest;

/// Handles JoinGroup. The group coordinator decides it in `group/classic/join.rs`.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: JoinGroupRequest) {
    let group = request.group_id.clone();
    groups::member_request(context, parts, &group, request.into());
}
