//! ConsumerGroupHeartbeat: a member joins, stays in or leaves a group of the consumer protocol
//! (KIP-848).

use quipu_metadata::Metadata;
use quipu_protocol::wire::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use quipu_replicas::Replicas;
use quipu_step::authorization::refusals::refusal;
use quipu_step::request_context::RequestContext;

use crate::Coordinators;
use crate::runtime::groups;

/// Handles ConsumerGroupHeartbeat. The group coordinator decides it in
/// `group/consumer/heartbeat.rs`.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    request: ConsumerGroupHeartbeatRequest,
) {
    if let Err((code, why)) = metadata.check_consumer_groups() {
        return context.reply(metadata, refusal(&request.into(), code, &why));
    }

    let group = request.group_id.clone();
    groups::member_request(context, metadata, replicas, coordinators, &group, request.into());
}
