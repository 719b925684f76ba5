//! ShareGroupDescribe: the members and assignments of share groups (KIP-932).

use crate::broker::coordinators::groups;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::wire::messages::share_group_describe::ShareGroupDescribeRequest;

/// Handles ShareGroupDescribe. The group coordinator decides it in `group/share_heartbeat.rs`.
pub(crate) fn handle(
    context: RequestContext,
    parts: &mut Parts,
    request: ShareGroupDescribeRequest,
) {
    groups::group_request(context, parts, request.into());
}
