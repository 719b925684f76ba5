//! JoinGroup, SyncGroup, the heartbeats, OffsetCommit and the other requests that the group
//! coordinator decides ([`crate::group`]).

use crate::broker::coordinators::groups;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::wire::Request;

/// Handles a request for the group coordinator, and logs the group if the request creates it.
pub(crate) fn handle(mut context: RequestContext, parts: &mut Parts, request: Request) {
    let joined = match &request {
        Request::JoinGroup(join) => Some(&join.group_id),
        Request::ConsumerGroupHeartbeat(beat) => Some(&beat.group_id),
        Request::ShareGroupHeartbeat(beat) => Some(&beat.group_id),
        Request::StreamsGroupHeartbeat(beat) => Some(&beat.group_id),
        _ => None,
    };
    let missing = joined.filter(|group| !parts.coordinators.groups.has(group)).cloned();

    groups::group_request(context.reborrow(), parts, request);

    if let Some(group) = missing.filter(|group| parts.coordinators.groups.has(group)) {
        context.step.audit().group_created(&group, context.client);
    }
}
