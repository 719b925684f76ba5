//! ConsumerGroupHeartbeat: a member joins, stays in or leaves a group of the consumer protocol
//! (KIP-848).

use crate::broker::authorization::refusals::refusal;
use crate::broker::coordinators::groups;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::wire::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;

/// Handles ConsumerGroupHeartbeat. The group coordinator decides it in
/// `group/consumer/heartbeat.rs`.
pub(crate) fn handle(
    context: RequestContext,
    parts: &mut Parts,
    request: ConsumerGroupHeartbeatRequest,
) {
    if let Err((code, why)) = parts.metadata.check_consumer_groups() {
        return context.reply(&parts.metadata, refusal(&request.into(), code, &why));
    }

    let group = request.group_id.clone();
    groups::member_request(context, parts, &group, request.into());
}
