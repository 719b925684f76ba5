//! The responses to JoinGroup and SyncGroup.

use bytes::Bytes;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::join_group::{JoinGroupResponse, JoinGroupResponseMember};
use quipu_protocol::wire::messages::sync_group::SyncGroupResponse;

use super::state::ClassicGroup;
use crate::group::records::Id;

/// Returns a failed JoinGroup response. `member_id` is the id that the member must use from now on.
pub(crate) fn join_refused(member_id: &str, error: ErrorCode) -> JoinGroupResponse {
    JoinGroupResponse {
        error_code: error,
        member_id: member_id.to_owned(),
        protocol_name: None,
        ..Default::default()
    }
}

/// Returns a successful JoinGroup response for the current generation. Only the leader gets the
/// list of members.
pub(crate) fn joined(group: &ClassicGroup, member_id: &Id) -> JoinGroupResponse {
    JoinGroupResponse {
        generation_id: group.generation,
        protocol_type: group.roster.protocol_type.clone(),
        protocol_name: group.protocol.clone(),
        leader: group.roster.leader.as_deref().unwrap_or("").to_owned(),
        member_id: member_id.to_string(),
        members: if group.roster.is_leader(member_id) { members(group) } else { Vec::new() },
        ..Default::default()
    }
}

/// Returns all members with their metadata for the chosen protocol.
pub(crate) fn members(group: &ClassicGroup) -> Vec<JoinGroupResponseMember> {
    let members = group.roster.members.iter().map(|(id, member)| JoinGroupResponseMember {
        member_id: id.to_string(),
        group_instance_id: member.instance.as_deref().map(str::to_owned),
        metadata: member.metadata(group.protocol.as_deref()).cloned().unwrap_or_default(),
    });
    members.collect()
}

/// Returns a failed SyncGroup response.
pub(crate) fn sync_refused(error: ErrorCode) -> SyncGroupResponse {
    SyncGroupResponse { error_code: error, ..Default::default() }
}

/// Returns a successful SyncGroup response with the member's assignment.
pub(crate) fn synced(group: &ClassicGroup, assignment: Bytes) -> SyncGroupResponse {
    SyncGroupResponse {
        protocol_type: group.roster.protocol_type.clone(),
        protocol_name: group.protocol.clone(),
        assignment,
        ..Default::default()
    }
}
