//! SyncGroup: the leader of a classic group sends the assignments, and each member gets its own.

use crate::broker::coordinators::groups;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::wire::messages::sync_group::SyncGroupRequest;

/// Handles SyncGroup. The group coordinator decides it in `group/classic/sync.rs`.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: SyncGroupRequest) {
    groups::group_request(context, parts, request.into());
}
