//! StreamsGroupTopologyDescriptionUpdate: a member describes its group's topology (KIP-1331).

use quipu_metadata::Metadata;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateRequest;
use quipu_replicas::Replicas;
use quipu_step::authorization::refusals::refusal;
use quipu_step::request_context::RequestContext;

use crate::Coordinators;
use crate::runtime::groups;

/// Handles the request. The group coordinator decides it in `group/streams/description.rs`.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    request: StreamsGroupTopologyDescriptionUpdateRequest,
) {
    let (code, why) = if !metadata.config().groups.consumer.keeps_topology_descriptions {
        (
            ErrorCode::UNSUPPORTED_VERSION,
            "This broker keeps no descriptions of topologies: set \
             group.streams.topology.description.plugin.class.",
        )
    } else if request.group_id.is_empty() || request.member_id.is_empty() {
        (ErrorCode::INVALID_REQUEST, "GroupId and MemberId are needed.")
    } else {
        return groups::group_request(context, metadata, replicas, coordinators, request.into());
    };

    context.reply(metadata, refusal(&request.into(), code, why));
}
