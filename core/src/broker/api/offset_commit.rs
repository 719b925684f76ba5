//! OffsetCommit: stores how far a group has consumed.

use crate::broker::coordinators::groups;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::wire::messages::offset_commit::OffsetCommitRequest;

/// Handles OffsetCommit. The group coordinator decides it in `group/offsets/commit.rs`.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: OffsetCommitRequest) {
    groups::offset_request(context, parts, request.into());
}
