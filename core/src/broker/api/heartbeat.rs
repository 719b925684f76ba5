//! Heartbeat: a member of a classic group stays alive, and learns of a rebalance.

use crate::broker::coordinators::groups;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::wire::messages::heartbeat::HeartbeatRequest;

/// Handles Heartbeat. The group coordinator decides it in `group/classic/heartbeat.rs`.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: HeartbeatRequest) {
    groups::group_request(context, parts, request.into());
}
