//! DescribeGroups, ListGroups and DeleteGroups.

use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::delete_groups::DeletableGroupResult;
use quipu_protocol::wire::messages::describe_groups::{DescribedGroup, DescribedGroupMember};
use quipu_protocol::wire::messages::list_groups::{ListGroupsRequest, ListedGroup};

use super::classic::members::Member;
use super::classic::state::{ClassicGroup, State};
use super::context::ShardContext;
use super::offsets;
use super::state::Group;

/// The type of a group with the classic protocol.
const CLASSIC: &str = "classic";
/// All operations on a group, as bits: read, delete, describe, describe and alter configs.
pub(crate) const ALL_OPERATIONS: i32 = 1 << 3 | 1 << 6 | 1 << 8 | 1 << 10 | 1 << 11;

/// Describes a group. Metadata and assignments are included only in the Stable state, when they are
/// valid.
pub(crate) fn describe(group: &ClassicGroup) -> DescribedGroup {
    let stable = group.state == State::Stable;
    let members =
        group.roster.members.iter().map(|(id, member)| described_member(group, id, member));
    DescribedGroup {
        group_id: group.id.to_string(),
        group_state: group.state.name().to_owned(),
        protocol_type: group.roster.protocol_type.clone().unwrap_or_default(),
        protocol_data: group.protocol.clone().filter(|_| stable).unwrap_or_default(),
        members: members.collect(),
        ..Default::default()
    }
}

fn described_member(group: &ClassicGroup, id: &str, member: &Member) -> DescribedGroupMember {
    let described = DescribedGroupMember {
        member_id: id.to_owned(),
        group_instance_id: member.instance.as_deref().map(str::to_owned),
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        ..Default::default()
    };
    if group.state != State::Stable {
        return described;
    }

    DescribedGroupMember {
        member_metadata: member.metadata(group.protocol.as_deref()).cloned().unwrap_or_default(),
        member_assignment: group.assignment(id),
        ..described
    }
}

/// Describes a group that does not exist: its state is Dead and, from version 6 on, there is also
/// an error (KIP-1043).
pub(crate) fn describe_missing(group_id: String, is_error: bool) -> DescribedGroup {
    let dead = DescribedGroup { group_state: "Dead".to_owned(), ..Default::default() };
    if !is_error {
        return DescribedGroup { group_id, ..dead };
    }
    let message = format!("Group {} not found.", quoted(&group_id));
    let error_code = ErrorCode::GROUP_ID_NOT_FOUND;
    DescribedGroup { error_code, error_message: Some(message), group_id, ..dead }
}

/// Adds the authorized operations, if the client has requested them.
pub(crate) fn with_operations(group: DescribedGroup, asked: bool) -> DescribedGroup {
    if asked && group.error_code.is_none() {
        DescribedGroup { authorized_operations: ALL_OPERATIONS, ..group }
    } else {
        group
    }
}

/// Returns whether a group passes the filters of a request. Filters ignore case, and unknown values
/// match nothing.
pub(crate) fn is_listed(group: &ListedGroup, request: &ListGroupsRequest) -> bool {
    let passes = |filter: &[String], own: &str| {
        filter.is_empty() || filter.iter().any(|f| f.eq_ignore_ascii_case(own))
    };

    passes(&request.states_filter, &group.group_state)
        && passes(&request.types_filter, &group.group_type)
}

/// Returns the entry of a group in ListGroups.
pub(crate) fn entry(group: &Group) -> ListedGroup {
    let (state, kind, protocol_type) = match group.consumer.is_active() {
        true => (
            group.consumer.state(),
            group.consumer.protocol().name(),
            group.consumer.protocol().name(),
        ),
        false => (
            group.classic.state.name(),
            CLASSIC,
            group.classic.roster.protocol_type.as_deref().unwrap_or_default(),
        ),
    };

    ListedGroup {
        group_id: group.id.to_string(),
        protocol_type: protocol_type.to_owned(),
        group_state: state.to_owned(),
        group_type: kind.to_owned(),
    }
}

/// Deletes a group with all its offsets, if it has no members.
pub(crate) fn delete(context: &mut ShardContext<'_>, group: Option<&Group>) -> ErrorCode {
    let Some(group) = group else { return ErrorCode::GROUP_ID_NOT_FOUND };
    if !group.is_empty() {
        return ErrorCode::NON_EMPTY_GROUP;
    }

    offsets::remove_all(context, &group.id);
    // This is needed even if the group was never stored, to drop the member ids that were given
    // out.
    group.delete(context);
    ErrorCode::NONE
}

/// Returns the result of deleting a group, with the reason if that has failed.
pub(crate) fn deletion_result(group_id: String, error_code: ErrorCode) -> DeletableGroupResult {
    let error_message = match error_code {
        ErrorCode::NONE => None,
        ErrorCode::GROUP_ID_NOT_FOUND => {
            Some(format!("The group '{}' does not exist.", quoted(&group_id)))
        }
        ErrorCode::NON_EMPTY_GROUP => {
            Some(format!("The group '{}' is not empty: stop its members first.", quoted(&group_id)))
        }
        other => Some(other.message().to_owned()),
    };

    DeletableGroupResult { group_id, error_code, error_message }
}
