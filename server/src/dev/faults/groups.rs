//! Makes consumer groups and share groups rebalance, and removes their members.

use std::time::Duration;

use bytes::Bytes;
use quipu_admin::connection::Connection;
use quipu_admin::error::BrokerError;
use quipu_cli::entropy::entropy;
use quipu_client::Target;
use quipu_protocol::wire::consumer_protocol::{NEWEST, decode_subscription, encode_subscription};
use quipu_protocol::wire::messages::consumer_group_describe::{
    ConsumerGroupDescribeRequest, Member,
};
use quipu_protocol::wire::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use quipu_protocol::wire::messages::consumer_protocol::ConsumerProtocolSubscription;
use quipu_protocol::wire::messages::describe_groups::{DescribeGroupsRequest, DescribedGroup};
use quipu_protocol::wire::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use quipu_protocol::wire::messages::leave_group::{LeaveGroupRequest, MemberIdentity};
use quipu_protocol::wire::messages::share_group_describe::{self, ShareGroupDescribeRequest};
use quipu_protocol::wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use quipu_protocol::wire::messages::sync_group::SyncGroupRequest;
use quipu_protocol::wire::{ErrorCode, Request, Response};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use super::error::FaultError;
use crate::dev::readiness::{CLIENT_ID, PATIENCE, until};

/// The session timeout of the member that joins.
const SESSION_MS: i32 = 10_000;
/// The heartbeat intervals for which that member waits for a partition in the consumer protocol.
const INTERVALS: u32 = 4;
/// How long that member stays in a classic group, so that the others get their assignments too.
const STAY: Duration = Duration::from_millis(200);
const HEARTBEAT_PAUSE: Duration = Duration::from_millis(50);

/// A group with its members.
enum Group {
    Classic(DescribedGroup),
    Consumer(Vec<Member>),
    Share(Vec<share_group_describe::Member>),
}

/// Lets a member join, and returns once the rebalance has begun. The member leaves when it has its
/// assignment. That is not awaited, because the caller may be the thread that polls the others.
pub(super) async fn rebalance(
    cluster: &Connection,
    visitor: Connection,
    id: &str,
) -> Result<(), FaultError> {
    let visit = match describe(cluster, id).await? {
        Group::Classic(group) if group.group_state != "Stable" => return Ok(()),
        Group::Classic(group) => spawn_local(visit_classic_group(visitor, group)),
        Group::Consumer(members) => {
            spawn_local(visit_consumer_group(visitor, id.to_owned(), members))
        }
        Group::Share(mut members) => {
            let topics = members.swap_remove(0).subscribed_topic_names;
            spawn_local(visit_share_group(visitor, id.to_owned(), topics))
        }
    };

    until(async || {
        let has_joined = describe(cluster, id).await?.members().iter().any(|it| it.1 == CLIENT_ID);
        (has_joined || visit.is_finished()).then_some(()).ok_or_else(|| unexpected(id))
    })
    .await?;

    if visit.is_finished() { visit.await.map_err(|_| unexpected(id))? } else { Ok(()) }
}

/// Removes all members, or those with a client id. Returns their number.
pub(super) async fn expire_members(
    cluster: &Connection,
    id: &str,
    client: Option<&str>,
) -> Result<usize, FaultError> {
    let group = describe(cluster, id).await?;
    let all = group.members();
    let chosen = all.iter().filter(|(_, of)| client.is_none_or(|client| of == client));
    let chosen: Vec<String> = chosen.map(|(member, _)| member.clone()).collect();

    if chosen.is_empty() {
        let clients: Vec<&String> = all.iter().map(|(_, client)| client).collect();
        return Err(FaultError::NotNow(format!(
            "the members of group {id:?} have the client ids {clients:?}"
        )));
    }

    let count = chosen.len();
    if let Group::Share(_) = group {
        for member in &chosen {
            share_heartbeat(cluster, id, member, None).await?;
        }
        return Ok(count);
    }
    leave(cluster, id, chosen).await.map(|()| count)
}

impl Group {
    /// Returns the member id and the client id of each member.
    fn members(&self) -> Vec<(String, String)> {
        match self {
            Group::Classic(group) => group
                .members
                .iter()
                .map(|it| (it.member_id.clone(), it.client_id.clone()))
                .collect(),
            Group::Consumer(members) => {
                members.iter().map(|it| (it.member_id.clone(), it.client_id.clone())).collect()
            }
            Group::Share(members) => {
                members.iter().map(|it| (it.member_id.clone(), it.client_id.clone())).collect()
            }
        }
    }
}

/// Fails if the group has no members.
async fn describe(cluster: &Connection, id: &str) -> Result<Group, FaultError> {
    let request = ConsumerGroupDescribeRequest { group_ids: vec![id.into()], ..Default::default() };
    if let Response::ConsumerGroupDescribe(mut answer) = call(cluster, id, request).await?
        && let Some(group) = answer.groups.pop().filter(|group| !group.members.is_empty())
    {
        return Ok(Group::Consumer(group.members));
    }

    let request = ShareGroupDescribeRequest { group_ids: vec![id.into()], ..Default::default() };
    if let Response::ShareGroupDescribe(mut answer) = call(cluster, id, request).await?
        && let Some(group) = answer.groups.pop().filter(|group| !group.members.is_empty())
    {
        return Ok(Group::Share(group.members));
    }

    let request = DescribeGroupsRequest { groups: vec![id.into()], ..Default::default() };
    if let Response::DescribeGroups(mut answer) = call(cluster, id, request).await?
        && let Some(group) = answer.groups.pop().filter(|group| !group.members.is_empty())
    {
        return Ok(Group::Classic(group));
    }

    Err(FaultError::NotNow(format!(
        "no consumer group {id:?} has members; wait until a consumer has its partitions"
    )))
}

async fn visit_classic_group(cluster: Connection, group: DescribedGroup) -> Result<(), FaultError> {
    let id = &group.group_id;

    let metadata = subscription_like_the_first(&group);

    let mut join = JoinGroupRequest {
        group_id: id.clone(),
        session_timeout_ms: SESSION_MS,
        rebalance_timeout_ms: PATIENCE.as_millis() as i32,
        protocol_type: group.protocol_type.clone(),
        protocols: vec![JoinGroupRequestProtocol { name: group.protocol_data.clone(), metadata }],
        reason: Some("a fault of `quipu dev`".into()),
        ..Default::default()
    };
    let Response::JoinGroup(named) = call(&cluster, id, join.clone()).await? else {
        return Err(unexpected(id));
    };
    if named.error_code != ErrorCode::MEMBER_ID_REQUIRED {
        BrokerError::check(named.error_code, None)?;
    }

    join.member_id.clone_from(&named.member_id);
    if let Ok(Response::JoinGroup(joined)) = call(&cluster, id, join).await
        && joined.leader != named.member_id
    {
        let sync = SyncGroupRequest {
            group_id: id.clone(),
            generation_id: joined.generation_id,
            member_id: named.member_id.clone(),
            protocol_type: joined.protocol_type,
            protocol_name: joined.protocol_name,
            ..Default::default()
        };
        let _ = call(&cluster, id, sync).await;
        sleep(STAY).await;
    }

    leave(&cluster, id, vec![named.member_id]).await
}

/// Returns the subscription of the first member, without the partitions that it owns.
fn subscription_like_the_first(group: &DescribedGroup) -> Bytes {
    let theirs = &group.members[0].member_metadata;
    let decoded = decode_subscription(theirs).ok().filter(|_| group.protocol_type == "consumer");

    // librdkafka's sticky assignor crashes on a subscription of version 0 without user data.
    let own = decoded.and_then(|(version, theirs)| {
        let is_sticky = group.protocol_data.ends_with("sticky");
        let user_data = if is_sticky { Some(Bytes::new()) } else { theirs.user_data };
        let own =
            ConsumerProtocolSubscription { topics: theirs.topics, user_data, ..Default::default() };
        encode_subscription(version.min(NEWEST), &own).ok()
    });
    own.unwrap_or_else(|| theirs.clone())
}

async fn visit_consumer_group(
    cluster: Connection,
    id: String,
    members: Vec<Member>,
) -> Result<(), FaultError> {
    let member_id = new_member_id(&id)?;
    let mut heartbeat = ConsumerGroupHeartbeatRequest {
        group_id: id.clone(),
        member_id: member_id.clone(),
        rebalance_timeout_ms: PATIENCE.as_millis() as i32,
        subscribed_topic_names: Some(members[0].subscribed_topic_names.clone()),
        subscribed_topic_regex: members[0].subscribed_topic_regex.clone(),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };

    let begun = Instant::now();
    loop {
        let Response::ConsumerGroupHeartbeat(answer) =
            call(&cluster, &id, heartbeat.clone()).await?
        else {
            return Err(unexpected(&id));
        };
        BrokerError::check(answer.error_code, answer.error_message.as_deref())?;

        let interval = Duration::from_millis(answer.heartbeat_interval_ms.unsigned_abs().into());
        let has_partitions = answer.assignment.is_some_and(|it| !it.topic_partitions.is_empty());
        if has_partitions || begun.elapsed() > interval * INTERVALS {
            return leave(&cluster, &id, vec![member_id]).await;
        }

        heartbeat.member_epoch = answer.member_epoch;
        sleep(HEARTBEAT_PAUSE).await;
    }
}

/// Stays for two heartbeats of the others, so that they learn of the new assignment.
async fn visit_share_group(
    cluster: Connection,
    id: String,
    topics: Vec<String>,
) -> Result<(), FaultError> {
    let member = new_member_id(&id)?;

    sleep(2 * share_heartbeat(&cluster, &id, &member, Some(topics)).await?).await;
    share_heartbeat(&cluster, &id, &member, None).await.map(drop)
}

/// Joins with topics, or else leaves. Returns the group's heartbeat interval.
async fn share_heartbeat(
    cluster: &Connection,
    id: &str,
    member: &str,
    topics: Option<Vec<String>>,
) -> Result<Duration, FaultError> {
    let request = ShareGroupHeartbeatRequest {
        group_id: id.into(),
        member_id: member.into(),
        member_epoch: if topics.is_some() { 0 } else { -1 },
        rack_id: None,
        subscribed_topic_names: topics,
    };
    let Response::ShareGroupHeartbeat(answer) = call(cluster, id, request).await? else {
        return Err(unexpected(id));
    };

    BrokerError::check(answer.error_code, answer.error_message.as_deref())?;
    Ok(Duration::from_millis(answer.heartbeat_interval_ms.unsigned_abs().into()))
}

fn new_member_id(group: &str) -> Result<String, FaultError> {
    let random = entropy().map_err(|_| unexpected(group))?;
    Ok(format!("{CLIENT_ID}-{:x}", u128::from_le_bytes(random)))
}

async fn leave(cluster: &Connection, id: &str, members: Vec<String>) -> Result<(), FaultError> {
    let reason = || Some("a fault of `quipu dev`".to_owned());
    let members = members.into_iter().map(|member_id| MemberIdentity {
        member_id,
        group_instance_id: None,
        reason: reason(),
    });
    let request =
        LeaveGroupRequest { group_id: id.into(), members: members.collect(), ..Default::default() };

    let Response::LeaveGroup(answer) = call(cluster, id, request).await? else {
        return Err(unexpected(id));
    };
    BrokerError::check(answer.error_code, None)?;
    Ok(answer.members.iter().try_for_each(|member| BrokerError::check(member.error_code, None))?)
}

async fn call(
    cluster: &Connection,
    group: &str,
    request: impl Into<Request>,
) -> Result<Response, FaultError> {
    Ok(cluster.kafka.call(Target::Group(group.into()), request.into(), cluster.timeout).await?)
}

fn unexpected(group: &str) -> FaultError {
    FaultError::NotNow(format!(
        "the coordinator of group {group:?} does not let a member join or leave"
    ))
}
