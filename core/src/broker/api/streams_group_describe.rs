//! StreamsGroupDescribe: the members, tasks and topologies of streams groups (KIP-1071).

use crate::broker::coordinators::groups;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::wire::messages::streams_group_describe::StreamsGroupDescribeRequest;

/// Handles StreamsGroupDescribe. The group coordinator decides it in `group/streams/describe.rs`.
pub(crate) fn handle(
    context: RequestContext,
    parts: &mut Parts,
    request: StreamsGroupDescribeRequest,
) {
    groups::group_request(context, parts, request.into());
}
