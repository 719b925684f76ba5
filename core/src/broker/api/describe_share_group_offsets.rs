//! DescribeShareGroupOffsets: the start offsets and the lag of share groups (KIP-932).

use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::broker::shares::admin_offsets;
use crate::wire::messages::describe_share_group_offsets::DescribeShareGroupOffsetsRequest;

/// Handles DescribeShareGroupOffsets. The share coordinator and the leaders are asked first.
pub(crate) fn handle(
    context: RequestContext,
    parts: &mut Parts,
    request: DescribeShareGroupOffsetsRequest,
) {
    admin_offsets::begin(context, parts, request.into());
}
