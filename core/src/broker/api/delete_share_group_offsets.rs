//! DeleteShareGroupOffsets: deletes a share group's progress in some topics (KIP-932).

use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::broker::shares::admin_offsets;
use crate::wire::messages::delete_share_group_offsets::DeleteShareGroupOffsetsRequest;

/// Handles DeleteShareGroupOffsets. The share coordinator deletes it.
pub(crate) fn handle(
    context: RequestContext,
    parts: &mut Parts,
    request: DeleteShareGroupOffsetsRequest,
) {
    admin_offsets::begin(context, parts, request.into());
}
