//! ShareGroupHeartbeat: a member joins, stays in or leaves a share group (KIP-932).

use crate::broker::authorization::refusals::refusal;
use crate::broker::coordinators::{groups, share_state};
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::cluster::api_error::ApiError;
use crate::cluster::topic_names::{SHARE_STATE, stores_state};
use crate::wire::ErrorCode;
use crate::wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;

/// Handles ShareGroupHeartbeat. The group coordinator decides it in `group/share_heartbeat.rs`.
pub(crate) fn handle(
    context: RequestContext,
    parts: &mut Parts,
    request: ShareGroupHeartbeatRequest,
) {
    if let Err((code, why)) = check(parts, &request) {
        return context.reply(&parts.metadata, refusal(&request.into(), code, &why));
    }

    let Parts { metadata, metadata_log, controller, forwards, logs, .. } = parts;
    share_state::need_share_state(metadata, metadata_log, controller, forwards, logs, context.step);

    let group = request.group_id.clone();
    groups::member_request(context, parts, &group, request.into());
}

fn check(parts: &Parts, request: &ShareGroupHeartbeatRequest) -> Result<(), ApiError> {
    if parts.shares.is_changing(&request.group_id) {
        let why = "An operator is changing the group's offsets; try again.";
        return Err((ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, why.into()));
    }

    let topic = parts.metadata.image().topic(SHARE_STATE);
    if topic.is_some_and(|topic| !stores_state(&topic.name, &topic.configs)) {
        let why = "Share groups need the topic __share_group_state, and a user's own topic has that \
                   name. Delete it; or, if it does hold the state of share groups, set its configs \
                   cleanup.policy=compact and compression.type=producer.";
        return Err((ErrorCode::INVALID_REQUEST, why.into()));
    }

    parts.metadata.check_consumer_groups()
}
