//! The members of share groups (KIP-932). They are members as in `consumer/` that never have to
//! give up a partition first.

use quipu_base::caller::Client;
use quipu_base::config::group_protocols::Protocol;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::time::Now;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::consumer_group_describe as consumer;
use quipu_protocol::wire::messages::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};
use quipu_protocol::wire::messages::share_group_describe::{DescribedGroup, Member};
use quipu_protocol::wire::messages::share_group_heartbeat::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};

use super::consumer::heartbeat::Sender;
use super::consumer::records::{Kind, Partitions};
use super::context::ShardContext;
use super::groups::Groups;
use super::state::Group;
use crate::coordinator::{Decision, GroupTopics};

/// The most bytes of a share group's id, which is stored with each change of its state.
pub(crate) const MAX_SHARE_ID_BYTES: usize = 1_000;

/// Returns the heartbeat of a consumer that says the same, and reports no partitions.
fn as_consumer(
    request: ShareGroupHeartbeatRequest,
) -> Result<ConsumerGroupHeartbeatRequest, ApiError> {
    let ShareGroupHeartbeatRequest {
        group_id,
        member_id,
        member_epoch,
        rack_id,
        subscribed_topic_names,
    } = request;

    if member_id.is_empty()
        || group_id.len() > MAX_SHARE_ID_BYTES
        || member_epoch == 0 && subscribed_topic_names.is_none()
    {
        let why = format!(
            "GroupId may have {MAX_SHARE_ID_BYTES} bytes. MemberId is needed, and a subscription \
             to join."
        );
        return Err((ErrorCode::INVALID_REQUEST, why));
    }

    let rebalance_timeout_ms = if subscribed_topic_names.is_some() { 0 } else { -1 };
    let topic_partitions = Some(Vec::new());
    Ok(ConsumerGroupHeartbeatRequest {
        member_id,
        member_epoch,
        rack_id,
        subscribed_topic_names,
        rebalance_timeout_ms,
        topic_partitions,
        ..Default::default()
    })
}

impl Group {
    /// Handles ShareGroupHeartbeat.
    pub(super) fn share_heartbeat(
        &mut self,
        context: &mut ShardContext<'_>,
        from: &Client,
        request: ShareGroupHeartbeatRequest,
        topics: &dyn GroupTopics,
    ) -> Result<ShareGroupHeartbeatResponse, ApiError> {
        let sender =
            Sender { from, protocol: Protocol::Share, kind: Some(Kind::Share), process: None };
        let known = self.known_partitions(&request);
        let ConsumerGroupHeartbeatResponse {
            member_id,
            member_epoch,
            heartbeat_interval_ms,
            mut assignment,
            ..
        } = self.consumer_heartbeat(context, sender, as_consumer(request)?, topics)?;

        // As in Kafka, a new epoch alone does not repeat the assignment.
        let member = member_id.as_ref().and_then(|id| self.consumer.members.get(id));
        if known.as_ref() == member.map(|it| &it.assignment.assigned) {
            assignment = None;
        }

        Ok(ShareGroupHeartbeatResponse {
            member_id,
            member_epoch,
            heartbeat_interval_ms,
            assignment,
            ..Default::default()
        })
    }

    /// Returns the partitions that a member was last told of, unless it has missed that response or
    /// asks for them again with a full heartbeat.
    fn known_partitions(&self, request: &ShareGroupHeartbeatRequest) -> Option<Partitions> {
        let current = &self.consumer.members.get(&request.member_id)?.assignment;
        let is_full = request.subscribed_topic_names.is_some();

        (current.epoch == request.member_epoch && !is_full).then(|| current.assigned.clone())
    }
}

/// Returns the description of a share group from that as a consumer group.
pub(super) fn described(group: consumer::DescribedGroup) -> DescribedGroup {
    let consumer::DescribedGroup { group_state, group_epoch, assignment_epoch, members, .. } =
        group;
    let members = members.into_iter().map(|m| Member {
        member_id: m.member_id,
        rack_id: m.rack_id,
        member_epoch: m.member_epoch,
        client_id: m.client_id,
        client_host: m.client_host,
        subscribed_topic_names: m.subscribed_topic_names,
        assignment: m.assignment,
    });

    DescribedGroup {
        group_state,
        group_epoch,
        assignment_epoch,
        assignor_name: "simple".into(),
        members: members.collect(),
        ..Default::default()
    }
}

impl Groups {
    /// Checks that a share group is coordinated here, and has no members.
    pub(crate) fn check_empty_share_group(&self, id: &str) -> Result<(), ErrorCode> {
        match self
            .shards
            .state(self.check(id)?)
            .groups
            .get(id)
            .filter(|group| group.consumer.kind == Kind::Share)
        {
            Some(group) if group.is_empty() => Ok(()),
            Some(_) => Err(ErrorCode::NON_EMPTY_GROUP),
            None => Err(ErrorCode::GROUP_ID_NOT_FOUND),
        }
    }

    /// Checks the same, but creates a group that does not exist.
    pub(crate) fn need_empty_share_group(
        &mut self,
        now: Now,
        id: &str,
    ) -> Result<Decision, ErrorCode> {
        let shard = self.check(id)?;
        let mut out = Decision::default();
        if self.has(id) {
            return self.check_empty_share_group(id).map(|()| out);
        }

        let (groups, mut context) = self.context(shard, now, &mut out);
        if !(1..=MAX_SHARE_ID_BYTES).contains(&id.len()) {
            return Err(ErrorCode::INVALID_GROUP_ID);
        } else if groups.len() >= context.config.max_groups_per_shard {
            return Err(ErrorCode::COORDINATOR_NOT_AVAILABLE);
        }

        Group::new(id.into()).become_kind(&mut context, Kind::Share, Vec::new());
        Ok(self.shards.decided(out))
    }
}
