//! StreamsGroupHeartbeat: a member joins, stays in or leaves a streams group (KIP-1071).

use crate::broker::authorization::refusals::refusal;
use crate::broker::coordinators::groups;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::cluster::api_error::ApiError;
use crate::cluster::topic_names;
use crate::wire::ErrorCode;
use crate::wire::messages::streams_group_heartbeat::StreamsGroupHeartbeatRequest;

/// Handles StreamsGroupHeartbeat. The group coordinator decides it in `group/streams/heartbeat.rs`.
pub(crate) fn handle(
    context: RequestContext,
    parts: &mut Parts,
    request: StreamsGroupHeartbeatRequest,
) {
    let checked = parts.metadata.check_consumer_groups().and_then(|()| check_names(&request));
    if let Err((code, why)) = checked {
        return context.reply(&parts.metadata, refusal(&request.into(), code, &why));
    }

    let group = request.group_id.clone();
    groups::member_request(context, parts, &group, request.into());
}

/// Checks that a topology uses only valid names, and no internal topic.
fn check_names(request: &StreamsGroupHeartbeatRequest) -> Result<(), ApiError> {
    let internal =
        |name| topic_names::is_internal(name).then(|| format!("A topology cannot use {name}."));
    let why =
        request.topics().find_map(|name| topic_names::refuse(name).or_else(|| internal(name)));
    why.map_or(Ok(()), |why| Err((ErrorCode::STREAMS_INVALID_TOPOLOGY, why)))
}
