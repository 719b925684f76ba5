//! JoinGroup: a member joins a classic group, which starts a rebalance.

use quipu_metadata::Metadata;
use quipu_protocol::wire::messages::join_group::JoinGroupRequest;
use quipu_replicas::Replicas;
use quipu_step::request_context::RequestContext;

use crate::Coordinators;
use crate::runtime::groups;

/// Handles JoinGroup. The group coordinator decides it in `group/classic/join.rs`.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    request: JoinGroupRequest,
) {
    let group = request.group_id.clone();
    groups::member_request(context, metadata, replicas, coordinators, &group, request.into());
}
