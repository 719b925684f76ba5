//! ConsumerGroupDescribe: the members and assignments of groups of the consumer protocol (KIP-848).

use crate::broker::coordinators::groups;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::wire::messages::consumer_group_describe::ConsumerGroupDescribeRequest;

/// Handles ConsumerGroupDescribe. The group coordinator decides it in `group/consumer/describe.rs`.
pub(crate) fn handle(
    context: RequestContext,
    parts: &mut Parts,
    request: ConsumerGroupDescribeRequest,
) {
    groups::group_request(context, parts, request.into());
}
