//! StreamsGroupHeartbeat: a member joins, stays in or leaves a streams group (KIP-1071).

use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::topic_names;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::streams_group_heartbeat::StreamsGroupHeartbeatRequest;
use quipu_replicas::Replicas;
use quipu_step::authorization::refusals::refusal;
use quipu_step::request_context::RequestContext;

use crate::Coordinators;
use crate::runtime::groups;

/// Handles StreamsGroupHeartbeat. The group coordinator decides it in `group/streams/heartbeat.rs`.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    request: StreamsGroupHeartbeatRequest,
) {
    let checked = metadata.check_consumer_groups().and_then(|()| check_names(&request));
    if let Err((code, why)) = checked {
        return context.reply(metadata, refusal(&request.into(), code, &why));
    }

    let group = request.group_id.clone();
    groups::member_request(context, metadata, replicas, coordinators, &group, request.into());
}

/// Checks that a topology uses only valid names, and no internal topic.
fn check_names(request: &StreamsGroupHeartbeatRequest) -> Result<(), ApiError> {
    let internal =
        |name| topic_names::is_internal(name).then(|| format!("A topology cannot use {name}."));
    let why =
        request.topics().find_map(|name| topic_names::refuse(name).or_else(|| internal(name)));
    why.map_or(Ok(()), |why| Err((ErrorCode::STREAMS_INVALID_TOPOLOGY, why)))
}
