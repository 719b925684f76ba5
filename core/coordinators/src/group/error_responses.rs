//! Error responses for whole requests. Each API has its own place for an error of the coordinator.

use quipu_protocol::wire::{ApiKey, ErrorCode, Request, Response, messages as m};

use super::classic::answers::{join_refused, sync_refused};
use super::describe_list_delete::deletion_result;

/// Returns the error response to a request about one group.
pub(super) fn refusal(request: &Request, error: ErrorCode) -> Response {
    match request {
        Request::JoinGroup(r) => join_refused(&r.member_id, error).into(),
        // The other responses repeat nothing of their requests.
        other => taken_back(Response::empty(other.key()), error).expect("a request about a group"),
    }
}

/// Returns the error response to the heartbeat of a consumer, share or streams group, or to the
/// description of a topology.
pub(super) fn heartbeat_refused(key: ApiKey, code: ErrorCode, why: &str) -> Response {
    let mut response = Response::empty(key);
    // Clients have their own text for each code.
    let error = (code, (why != code.message()).then(|| why.to_owned()));
    match &mut response {
        Response::ConsumerGroupHeartbeat(r) => (r.error_code, r.error_message) = error,
        Response::ShareGroupHeartbeat(r) => (r.error_code, r.error_message) = error,
        Response::StreamsGroupHeartbeat(r) => (r.error_code, r.error_message) = error,
        Response::StreamsGroupTopologyDescriptionUpdate(r) => {
            (r.error_code, r.error_message) = error
        }
        _ => panic!("{key} is no heartbeat"),
    }

    response
}

/// Replaces an answer whose records could not be appended or were not committed in time. Returns an
/// answer of the same type, with an error that makes the client find the coordinator and retry
/// (Kafka maps a failed append in the same way). Returns `None` if the answer is not from the group
/// coordinator.
pub fn taken_back(answer: Response, error: ErrorCode) -> Option<Response> {
    Some(match answer {
        Response::JoinGroup(r) => join_refused(&r.member_id, error).into(),
        Response::SyncGroup(_) => sync_refused(error).into(),
        Response::Heartbeat(r) => m::heartbeat::HeartbeatResponse { error_code: error, ..r }.into(),
        Response::LeaveGroup(_) => {
            m::leave_group::LeaveGroupResponse { error_code: error, ..Default::default() }.into()
        }
        Response::OffsetDelete(_) => {
            m::offset_delete::OffsetDeleteResponse { error_code: error, ..Default::default() }
                .into()
        }
        Response::ListGroups(_) => {
            m::list_groups::ListGroupsResponse { error_code: error, ..Default::default() }.into()
        }
        Response::ConsumerGroupHeartbeat(_)
        | Response::ShareGroupHeartbeat(_)
        | Response::StreamsGroupHeartbeat(_)
        | Response::StreamsGroupTopologyDescriptionUpdate(_) => {
            heartbeat_refused(answer.key(), error, error.message())
        }
        other => return taken_back_in_parts(other, error),
    })
}

/// Does the same for responses with errors per partition or per group.
fn taken_back_in_parts(mut answer: Response, error: ErrorCode) -> Option<Response> {
    match &mut answer {
        Response::OffsetCommit(r) => {
            r.topics.iter_mut().flat_map(|t| &mut t.partitions).for_each(|p| p.error_code = error);
        }
        Response::TxnOffsetCommit(r) => {
            r.topics.iter_mut().flat_map(|t| &mut t.partitions).for_each(|p| p.error_code = error);
        }
        Response::ConsumerGroupDescribe(r) => r.groups.iter_mut().for_each(|g| {
            g.error_code = error;
            g.members = Vec::new();
        }),
        Response::ShareGroupDescribe(r) => r.groups.iter_mut().for_each(|g| g.error_code = error),
        Response::StreamsGroupDescribe(r) => r.groups.iter_mut().for_each(|g| g.error_code = error),
        Response::AlterShareGroupOffsets(r) => r.error_code = error,
        Response::DeleteGroups(r) => r.results.iter_mut().for_each(|result| {
            *result = deletion_result(std::mem::take(&mut result.group_id), error);
        }),
        Response::DescribeGroups(r) => r.groups.iter_mut().for_each(|group| {
            let group_id = std::mem::take(&mut group.group_id);
            *group = m::describe_groups::DescribedGroup {
                error_code: error,
                group_id,
                ..Default::default()
            };
        }),
        Response::OffsetFetch(r) => r.groups.iter_mut().for_each(|group| {
            group.error_code = error;
            // The partitions stay in the response, because version 1 has no other place for the
            // error (KAFKA-19439).
            group.topics.iter_mut().flat_map(|t| &mut t.partitions).for_each(|p| {
                p.committed_offset = -1;
                p.committed_leader_epoch = -1;
            });
        }),
        _ => return None,
    }

    Some(answer)
}
