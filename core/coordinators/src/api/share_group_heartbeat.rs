//! ShareGroupHeartbeat: a member joins, stays in or leaves a share group (KIP-932).

use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::topic_names::{SHARE_STATE, stores_state};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use quipu_replicas::Replicas;
use quipu_step::authorization::refusals::refusal;
use quipu_step::request_context::RequestContext;

use crate::runtime::groups;
use crate::{Coordinators, Event};

/// Handles ShareGroupHeartbeat. The group coordinator decides it in `group/share_heartbeat.rs`.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    request: ShareGroupHeartbeatRequest,
) {
    if let Err((code, why)) = check(metadata, coordinators, &request) {
        return context.reply(metadata, refusal(&request.into(), code, &why));
    }

    if metadata.image().topic(SHARE_STATE).is_none() {
        coordinators.events.push_back(Event::NeedsShareStateTopic);
    }

    let group = request.group_id.clone();
    groups::member_request(context, metadata, replicas, coordinators, &group, request.into());
}

fn check(
    metadata: &Metadata,
    coordinators: &Coordinators,
    request: &ShareGroupHeartbeatRequest,
) -> Result<(), ApiError> {
    if coordinators.shares.is_changing(&request.group_id) {
        let why = "An operator is changing the group's offsets; try again.";
        return Err((ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, why.into()));
    }

    let topic = metadata.image().topic(SHARE_STATE);
    if topic.is_some_and(|topic| !stores_state(&topic.name, &topic.configs)) {
        let why = "Share groups need the topic __share_group_state, and a user's own topic has that \
                   name. Delete it; or, if it does hold the state of share groups, set its configs \
                   cleanup.policy=compact and compression.type=producer.";
        return Err((ErrorCode::INVALID_REQUEST, why.into()));
    }

    metadata.check_consumer_groups()
}
