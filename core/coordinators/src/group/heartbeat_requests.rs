//! The heartbeats and descriptions of consumer, share and streams groups.

use quipu_base::caller::ReplyTo;
use quipu_base::config::group_protocols::Protocol;
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ErrorCode, Request, Response, messages as m};

use super::consumer::heartbeat::Sender;
use super::consumer::records::Kind;
use super::consumer::state::ConsumerGroup;
use super::context::Origin;
use super::describe_list_delete::ALL_OPERATIONS;
use super::error_responses::heartbeat_refused;
use super::groups::Groups;
use super::records::Id;
use super::share_heartbeat;
use super::state::Group;
use crate::coordinator::{Answer, Decision, GroupTopics};

/// Describes each group of a request. The three responses have types of their own, with the same
/// fields.
macro_rules! each {
    ($r:ident, $message:ident, $describe:expr) => {
        $r.group_ids.into_iter().map(|group_id| {
            let authorized_operations =
                if $r.include_authorized_operations { ALL_OPERATIONS } else { i32::MIN };
            match $describe(&group_id) {
                Ok(described) => {
                    m::$message::DescribedGroup { group_id, authorized_operations, ..described }
                }
                Err((error_code, error_message)) => m::$message::DescribedGroup {
                    group_id,
                    error_code,
                    error_message,
                    ..Default::default()
                },
            }
        })
    };
}

impl Groups {
    /// Returns the response to a heartbeat that no coordinator would accept.
    pub(super) fn refuse_heartbeat(
        &self,
        request: &Request,
        version_flags: VersionFlags,
        out: &mut Decision,
    ) -> Option<Response> {
        let (protocol, member_id) = match request {
            Request::ConsumerGroupHeartbeat(r) => (Protocol::Consumer, &r.member_id),
            Request::ShareGroupHeartbeat(r) => (Protocol::Share, &r.member_id),
            Request::StreamsGroupHeartbeat(r) => (Protocol::Streams, &r.member_id),
            _ => return None,
        };
        let refused = |code, why: &str| Some(heartbeat_refused(request.key(), code, why));

        if !self.config.consumer.is_enabled[protocol as usize] {
            // Clients show their own text for this code, so the remedy goes to the log.
            out.warnings.push(format!(
                "a member wants the {} protocol, which is off; add it to \
                 group.coordinator.rebalance.protocols",
                protocol.name()
            ));
            refused(ErrorCode::UNSUPPORTED_VERSION, ErrorCode::UNSUPPORTED_VERSION.message())
        } else if member_id.is_empty() && version_flags.heartbeat_needs_member_id {
            refused(ErrorCode::INVALID_REQUEST, "MemberId can't be empty.")
        } else if group_of(request).is_empty() {
            refused(ErrorCode::INVALID_REQUEST, "GroupId can't be empty.")
        } else {
            None
        }
    }

    /// Handles one of the three heartbeats, or the description of a topology, in a shard that is
    /// led here.
    pub(super) fn heartbeat_by_kind(
        &mut self,
        shard: i32,
        origin: Origin<'_>,
        request: Request,
        out: &mut Decision,
    ) -> Response {
        let Origin { now, from, version_flags, topics, .. } = origin;
        let id = Id::from(group_of(&request));
        let key = request.key();
        let (groups, mut context) = self.context(shard, now, out);
        let is_full =
            groups.len() >= context.config.max_groups_per_shard && !groups.contains_key(&id);
        let group = groups.entry(id.clone()).or_insert_with(|| Group::new(id.clone()));
        let answer = match request {
            _ if is_full => Err((
                ErrorCode::COORDINATOR_NOT_AVAILABLE,
                "The coordinator has too many groups; delete some.".into(),
            )),
            Request::ConsumerGroupHeartbeat(r) => {
                let sender = Sender {
                    from,
                    protocol: Protocol::Consumer,
                    kind: Some(Kind::Consumer),
                    process: None,
                };
                group.consumer_heartbeat(&mut context, sender, r, topics).map(Response::from)
            }
            Request::ShareGroupHeartbeat(r) => {
                group.share_heartbeat(&mut context, from, r, topics).map(Response::from)
            }
            Request::StreamsGroupHeartbeat(r) => group
                .streams_heartbeat(&mut context, from, version_flags, r, topics)
                .map(Response::from),
            Request::StreamsGroupTopologyDescriptionUpdate(r) => {
                group.consumer.update_description(r).map(|()| Response::empty(key))
            }
            _ => panic!("{key} is no heartbeat"),
        };

        self.shards.state_mut(shard).tidy(&id);
        answer.unwrap_or_else(|(code, why)| heartbeat_refused(key, code, &why))
    }

    /// Handles one of the three descriptions.
    pub(super) fn describe_by_kind(
        &self,
        to: ReplyTo,
        request: Request,
        topics: &dyn GroupTopics,
    ) -> Answer {
        let mut after = Vec::new();
        let mut response = Response::empty(request.key());
        let plain = |group: &ConsumerGroup| group.describe(&self.config, topics);

        match (request, &mut response) {
            (Request::ConsumerGroupDescribe(r), Response::ConsumerGroupDescribe(out)) => {
                let mut describe =
                    |id: &str| self.describe_one(id, Protocol::Consumer, &mut after, plain);
                out.groups.extend(each!(r, consumer_group_describe, describe));
            }
            (Request::ShareGroupDescribe(r), Response::ShareGroupDescribe(out)) => {
                let shared = |group: &ConsumerGroup| plain(group).map(share_heartbeat::described);
                let mut describe =
                    |id: &str| self.describe_one(id, Protocol::Share, &mut after, shared);
                out.groups.extend(each!(r, share_group_describe, describe));
            }
            (Request::StreamsGroupDescribe(r), Response::StreamsGroupDescribe(out)) => {
                let wants_description = r.include_topology_description;
                let streams = |group: &ConsumerGroup| {
                    let described = group.describe_streams(topics)?;
                    Ok(if wants_description {
                        group.with_description(described)
                    } else {
                        described
                    })
                };
                let mut describe =
                    |id: &str| self.describe_one(id, Protocol::Streams, &mut after, streams);
                out.groups.extend(each!(r, streams_group_describe, describe));
            }
            (other, _) => panic!("{} describes no groups", other.key()),
        }

        Answer { to, response, after }
    }

    /// Describes a group that has this protocol. Only the error for a missing group has a message.
    fn describe_one<T>(
        &self,
        id: &str,
        protocol: Protocol,
        after: &mut Vec<i32>,
        describe: impl Fn(&ConsumerGroup) -> Result<T, ErrorCode>,
    ) -> Result<T, (ErrorCode, Option<String>)> {
        let shard = self.look_up(id, after).map_err(|code| (code, None))?;
        let missing = |why| Err((ErrorCode::GROUP_ID_NOT_FOUND, Some(why)));
        let Some(Group { consumer, .. }) = shard.groups.get(id) else {
            return missing(format!("Group {} not found.", quoted(id)));
        };

        match (consumer.protocol() == protocol).then(|| describe(consumer)) {
            None | Some(Err(ErrorCode::GROUP_ID_NOT_FOUND)) => {
                missing(format!("Group {} is not a {} group.", quoted(id), protocol.name()))
            }
            Some(described) => described.map_err(|code| (code, None)),
        }
    }
}

/// Returns the one group that a request is about.
pub(crate) fn group_of(request: &Request) -> &str {
    match request {
        Request::JoinGroup(r) => &r.group_id,
        Request::SyncGroup(r) => &r.group_id,
        Request::Heartbeat(r) => &r.group_id,
        Request::ConsumerGroupHeartbeat(r) => &r.group_id,
        Request::ShareGroupHeartbeat(r) => &r.group_id,
        Request::StreamsGroupHeartbeat(r) => &r.group_id,
        Request::StreamsGroupTopologyDescriptionUpdate(r) => &r.group_id,
        Request::LeaveGroup(r) => &r.group_id,
        Request::OffsetDelete(r) => &r.group_id,
        other => panic!("{} is not for the group coordinator", other.key().name()),
    }
}
