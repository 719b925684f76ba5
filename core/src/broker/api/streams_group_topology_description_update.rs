//! StreamsGroupTopologyDescriptionUpdate: a member describes its group's topology (KIP-1331).

use crate::broker::authorization::refusals::refusal;
use crate::broker::coordinators::groups;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::wire::ErrorCode;
use crate::wire::messages::streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateRequest;

/// Handles the request. The group coordinator decides it in `group/streams/description.rs`.
pub(crate) fn handle(
    context: RequestContext,
    parts: &mut Parts,
    request: StreamsGroupTopologyDescriptionUpdateRequest,
) {
    let (code, why) = if !parts.metadata.config().groups.consumer.keeps_topology_descriptions {
        (
            ErrorCode::UNSUPPORTED_VERSION,
            "This broker keeps no descriptions of topologies: set \
             group.streams.topology.description.plugin.class.",
        )
    } else if request.group_id.is_empty() || request.member_id.is_empty() {
        (ErrorCode::INVALID_REQUEST, "GroupId and MemberId are needed.")
    } else {
        return groups::group_request(context, parts, request.into());
    };

    context.reply(&parts.metadata, refusal(&request.into(), code, why));
}
