//! AlterShareGroupOffsets: sets the start offsets of a share group without members (KIP-932).

use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::broker::shares::admin_offsets;
use crate::wire::messages::alter_share_group_offsets::AlterShareGroupOffsetsRequest;

/// Handles AlterShareGroupOffsets. The share coordinator stores them.
pub(crate) fn handle(
    context: RequestContext,
    parts: &mut Parts,
    request: AlterShareGroupOffsetsRequest,
) {
    admin_offsets::begin(context, parts, request.into());
}
