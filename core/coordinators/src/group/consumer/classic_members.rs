//! Members of a consumer group that speak the classic protocol. Each is a follower with a
//! generation of its own, its epoch.

use bytes::Bytes;
use quipu_protocol::wire::consumer_protocol::{decode_subscription, encode_assignment};
use quipu_protocol::wire::messages::consumer_protocol::{
    AssignmentTopicPartition, ConsumerProtocolAssignment,
};
use quipu_protocol::wire::{ErrorCode, messages as m};

use super::heartbeat::MAX_ID_BYTES;
use super::records::{Classic, Kind, MemberMetadata, Partition, Partitions, by_topic};
use super::state::{ConsumerGroup, ConsumerMember};
use crate::coordinator::GroupTopics;
use crate::group::classic::answers::join_refused;
use crate::group::classic::join::{Join, start_of};
use crate::group::classic::members::Member;
use crate::group::classic::subscription::CONSUMER;
use crate::group::context::ShardContext;
use crate::group::state::Group;

/// Returns the metadata of a classic member and the partitions that it reports, or `None` if it is
/// no consumer.
pub(super) fn member_metadata(
    member: &Member,
    topics: &dyn GroupTopics,
) -> Option<(MemberMetadata, Partitions)> {
    let (_, subscription) = decode_subscription(&member.protocols.first()?.1).ok()?;
    let metadata = MemberMetadata {
        instance: member.instance.as_deref().map(Into::into),
        rack: subscription.rack_id.filter(|rack| !rack.is_empty()),
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        topics: subscription.topics.into_iter().collect(),
        rebalance_timeout_ms: member.rebalance_timeout_ms,
        classic: Some(Classic {
            session_timeout_ms: member.session_timeout_ms,
            protocols: member.protocols.clone(),
        }),
        ..MemberMetadata::default()
    };

    Some((
        metadata,
        with_ids(
            subscription.owned_partitions.into_iter().map(|t| (t.topic, t.partitions)),
            topics,
        ),
    ))
}

/// Returns those of the partitions that exist.
pub(super) fn with_ids(
    named: impl Iterator<Item = (String, Vec<i32>)>,
    topics: &dyn GroupTopics,
) -> Partitions {
    let known = named.filter_map(|(name, indexes)| {
        Some((topics.id(&name)?, 0..topics.partitions(&name)?, indexes))
    });
    known
        .flat_map(|(id, all, indexes)| {
            indexes
                .into_iter()
                .filter(move |index| all.contains(index))
                .map(move |index| (id, index))
        })
        .collect()
}

/// Returns an assignment in the classic form. Topics without a name are left out.
pub(crate) fn encoded<'a>(
    partitions: impl IntoIterator<Item = &'a Partition>,
    name: impl Fn(quipu_protocol::ids::TopicId) -> Option<String>,
) -> Bytes {
    let named = by_topic(partitions).into_iter().filter_map(|(id, partitions)| {
        Some(AssignmentTopicPartition { topic: name(id)?, partitions })
    });
    let assignment = ConsumerProtocolAssignment {
        assigned_partitions: named.collect(),
        user_data: Some(Bytes::new()),
    };

    encode_assignment(0, &assignment).expect("topic names are short")
}

impl ConsumerGroup {
    /// Returns whether all classic members support a protocol.
    pub(super) fn all_speak(&self, protocol: &str) -> bool {
        self.members
            .values()
            .flat_map(|m| &m.metadata.classic)
            .all(|c| c.protocols.iter().any(|(name, _)| name == protocol))
    }

    fn member(&self, id: &str, instance: Option<&str>) -> Result<&ConsumerMember, ErrorCode> {
        match self
            .members
            .get(id)
            .filter(|member| instance.is_none() || member.metadata.instance.as_deref() == instance)
        {
            Some(member) => Ok(member),
            None if instance.is_some_and(|instance| self.of_instance(instance).is_some()) => {
                Err(ErrorCode::FENCED_INSTANCE_ID)
            }
            None => Err(ErrorCode::UNKNOWN_MEMBER_ID),
        }
    }

    fn check_generation(
        &self,
        id: &str,
        instance: &Option<String>,
        generation: i32,
    ) -> Result<(), ErrorCode> {
        match self.member(id, instance.as_deref())? {
            member if member.metadata.classic.is_none() => Err(ErrorCode::UNKNOWN_MEMBER_ID),
            member if member.assignment.epoch != generation => Err(ErrorCode::ILLEGAL_GENERATION),
            _ => Ok(()),
        }
    }

    /// Handles SyncGroup.
    pub(crate) fn classic_sync(
        &self,
        context: &mut ShardContext<'_>,
        r: &m::sync_group::SyncGroupRequest,
        topics: &dyn GroupTopics,
    ) -> Result<m::sync_group::SyncGroupResponse, ErrorCode> {
        self.check_generation(&r.member_id, &r.group_instance_id, r.generation_id)?;
        let assignment = &self.members[&r.member_id].assignment;
        if assignment.revoking.is_empty() {
            context.alarms.cancel(&self.revocation_alarm(&r.member_id));
        }

        self.renew_session(context, &r.member_id);
        let assignment = encoded(&assignment.assigned, |id| {
            topics.name(id).filter(|name| topics.is_visible(name)).map(Into::into)
        });
        let protocol_type = r.protocol_type.clone();
        let protocol_name = r.protocol_name.clone();

        Ok(m::sync_group::SyncGroupResponse {
            protocol_type,
            protocol_name,
            assignment,
            ..Default::default()
        })
    }

    /// Handles one member of LeaveGroup. An administrator may remove members of both protocols with
    /// it.
    pub(crate) fn classic_leave(
        &mut self,
        context: &mut ShardContext<'_>,
        leaving: m::leave_group::MemberIdentity,
    ) -> m::leave_group::MemberResponse {
        let m::leave_group::MemberIdentity { member_id, group_instance_id, reason } = leaving;
        let by_instance = group_instance_id
            .as_ref()
            .filter(|_| member_id.is_empty())
            .and_then(|i| self.of_instance(i));
        let id = by_instance.unwrap_or(&member_id).clone();
        let error_code =
            self.member(&id, group_instance_id.as_deref()).err().unwrap_or(ErrorCode::NONE);

        if error_code.is_none() {
            self.dismiss(context, &id, &start_of(reason.as_deref().unwrap_or("LeaveGroup")));
        }

        m::leave_group::MemberResponse { member_id, group_instance_id, error_code }
    }
}

impl Group {
    /// Handles JoinGroup. It never waits.
    pub(crate) fn classic_join(
        &mut self,
        context: &mut ShardContext<'_>,
        join: &Join,
        topics: &dyn GroupTopics,
    ) -> Result<m::join_group::JoinGroupResponse, ErrorCode> {
        let protocol =
            join.protocols.iter().map(|(name, _)| name).find(|name| self.consumer.all_speak(name));
        let may_mix = context.config.consumer.upgrades || context.config.consumer.downgrades;
        let may_join =
            may_mix && join.protocol_type == CONSUMER && self.consumer.kind == Kind::Consumer;
        let (protocol, (metadata, owned)) = protocol
            .filter(|_| may_join)
            .zip(member_metadata(&join.member(), topics))
            .ok_or(ErrorCode::INCONSISTENT_GROUP_PROTOCOL)?;
        let mut id = join.member_id.clone();

        if id.is_empty() {
            id = context.ids.next(&join.client_id, context.now.mono);
            if join.instance.is_none() && join.version_flags.join_needs_member_id {
                return Ok(join_refused(&id, ErrorCode::MEMBER_ID_REQUIRED));
            }
        } else if join.instance.is_some() || !owned.is_empty() || id.len() > MAX_ID_BYTES {
            // A member that was removed must learn that it has lost its partitions.
            self.consumer.member(&id, join.instance.as_deref())?;
        }

        self.check_room(context, &id, &metadata).map_err(|(code, _)| code)?;
        self.consumer.admit(context, &id, metadata);
        self.consumer.refresh(context, &id, topics);
        self.consumer.reconcile(context, &id, Some(&owned), 0);
        self.consumer.renew_session(context, &id);

        // The same timer waits for its SyncGroup.
        self.consumer.await_revocation(context, &id);
        let protocol_type = Some(CONSUMER.into());
        let protocol_name = Some(protocol.clone());
        let generation_id = self.consumer.members[&id].assignment.epoch;

        Ok(m::join_group::JoinGroupResponse {
            generation_id,
            protocol_type,
            protocol_name,
            member_id: id,
            ..Default::default()
        })
    }

    /// Handles Heartbeat. The member is told to join again whenever that would move it.
    pub(crate) fn classic_heartbeat(
        &mut self,
        context: &mut ShardContext<'_>,
        r: &m::heartbeat::HeartbeatRequest,
        topics: &dyn GroupTopics,
    ) -> Result<(), ErrorCode> {
        self.consumer.check_generation(&r.member_id, &r.group_instance_id, r.generation_id)?;
        self.consumer.renew_session(context, &r.member_id);
        self.consumer.refresh(context, &r.member_id, topics);
        if self.consumer.next_assignment(&r.member_id, Some(&Partitions::new()), 0).is_some() {
            self.consumer.await_revocation(context, &r.member_id);
        } else if !(context.config.consumer.downgrades && self.downgrade(context, topics)) {
            return Ok(());
        }

        Err(ErrorCode::REBALANCE_IN_PROGRESS)
    }
}
