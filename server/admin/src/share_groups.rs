//! The groups that DescribeGroups does not show, in the form of classic groups: share groups,
//! streams groups, and in Apache Kafka those with the protocol of KIP-848.

use quipu_client::share::offsets_of;
use quipu_client::{CallError, Target, TopicPartition};
use quipu_protocol::wire::consumer_protocol::encode_assignment;
use quipu_protocol::wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, RequestedPartition,
    RequestedTopic,
};
use quipu_protocol::wire::messages::consumer_protocol::{
    AssignmentTopicPartition, ConsumerProtocolAssignment,
};
use quipu_protocol::wire::messages::describe_groups::{DescribedGroup, DescribedGroupMember};
use quipu_protocol::wire::messages::describe_share_group_offsets::{
    AnsweredTopic, DescribeShareGroupOffsetsResponse,
};
use quipu_protocol::wire::messages::{
    consumer_group_describe as consumer, share_group_describe as share,
    streams_group_describe as streams,
};
use quipu_protocol::wire::{ErrorCode, Request, Response};

use crate::connection::Connection;
use crate::error::{AdminError, accepted};

/// The protocol type of share groups.
pub const SHARE: &str = "share";
/// The protocol type of streams groups.
pub const STREAMS: &str = "streams";

/// Describes a group of one of these kinds. Returns `None` if there is none.
pub async fn describe(
    cluster: &Connection,
    group: &str,
) -> Result<Option<DescribedGroup>, AdminError> {
    let group_ids = vec![group.to_owned()];
    let include_authorized_operations = false;
    let requests: [Request; 3] = [
        consumer::ConsumerGroupDescribeRequest {
            group_ids: group_ids.clone(),
            include_authorized_operations,
        }
        .into(),
        share::ShareGroupDescribeRequest {
            group_ids: group_ids.clone(),
            include_authorized_operations,
        }
        .into(),
        streams::StreamsGroupDescribeRequest { group_ids, ..Default::default() }.into(),
    ];

    for request in requests {
        let found =
            match cluster.kafka.call(Target::Group(group.into()), request, cluster.timeout).await {
                Ok(Response::ConsumerGroupDescribe(mut r)) => r.groups.pop().map(of_consumer),
                Ok(Response::ShareGroupDescribe(mut r)) => r.groups.pop().map(of_share),
                Ok(Response::StreamsGroupDescribe(mut r)) => r.groups.pop().map(of_streams),
                Ok(_) | Err(CallError::Unsupported(_)) => None,
                Err(error) => return Err(error.into()),
            };
        if let Some(found) = found.filter(|g| {
            ![ErrorCode::GROUP_ID_NOT_FOUND, ErrorCode::UNSUPPORTED_VERSION].contains(&g.error_code)
        }) {
            return accepted(found.error_code, &None).map(|()| Some(found));
        }
    }

    Ok(None)
}

fn member(
    member_id: String,
    client_id: String,
    client_host: String,
    reads: impl Iterator<Item = (String, Vec<i32>)>,
) -> DescribedGroupMember {
    let assigned_partitions =
        reads.map(|(topic, partitions)| AssignmentTopicPartition { topic, partitions }).collect();
    let member_assignment =
        encode_assignment(0, &ConsumerProtocolAssignment { assigned_partitions, user_data: None })
            .unwrap_or_default();

    DescribedGroupMember {
        member_id,
        client_id,
        client_host,
        member_assignment,
        ..Default::default()
    }
}

fn of_consumer(group: consumer::DescribedGroup) -> DescribedGroup {
    let members = group.members.into_iter().map(|m| {
        let reads = m.assignment.topic_partitions.into_iter().map(|t| (t.topic_name, t.partitions));
        let described = member(m.member_id, m.client_id, m.client_host, reads);

        DescribedGroupMember { group_instance_id: m.instance_id, ..described }
    });

    DescribedGroup {
        error_code: group.error_code,
        group_id: group.group_id,
        group_state: group.group_state,
        protocol_type: "consumer".into(),
        protocol_data: group.assignor_name,
        members: members.collect(),
        ..Default::default()
    }
}

fn of_share(group: share::DescribedGroup) -> DescribedGroup {
    let share::DescribedGroup { error_code, group_id, group_state, members, .. } = group;
    let members = members.into_iter().map(|m| {
        member(
            m.member_id,
            m.client_id,
            m.client_host,
            m.assignment.topic_partitions.into_iter().map(|t| (t.topic_name, t.partitions)),
        )
    });

    let protocol_type = SHARE.into();
    let members = members.collect();
    DescribedGroup {
        error_code,
        group_id,
        group_state,
        protocol_type,
        members,
        ..Default::default()
    }
}

fn of_streams(group: streams::DescribedGroup) -> DescribedGroup {
    let streams::DescribedGroup { error_code, group_id, group_state, members, topology, .. } =
        group;
    let parts = topology.and_then(|topology| topology.subtopologies).unwrap_or_default();
    let members = members.into_iter().map(|m| {
        let reads = m.assignment.active_tasks.iter().flat_map(|tasks| {
            let own = parts.iter().filter(|part| part.subtopology_id == tasks.subtopology_id);
            let inputs = own.flat_map(|part| {
                part.source_topics
                    .iter()
                    .chain(part.repartition_source_topics.iter().map(|t| &t.name))
            });
            inputs.map(|topic| (topic.clone(), tasks.partitions.clone()))
        });

        member(m.member_id, m.client_id, m.client_host, reads)
    });

    let protocol_type = STREAMS.into();
    let members = members.collect();
    DescribedGroup {
        error_code,
        group_id,
        group_state,
        protocol_type,
        members,
        ..Default::default()
    }
}

/// Returns the start offsets and lags of a share group.
pub async fn share_offsets(
    cluster: &Connection,
    group: &str,
) -> Result<Vec<AnsweredTopic>, AdminError> {
    let mut r: DescribeShareGroupOffsetsResponse =
        cluster.send(Target::Group(group.into()), offsets_of(group)).await?;
    let own = r.groups.pop().unwrap_or_default();
    accepted(own.error_code, &own.error_message).map(|()| own.topics)
}

/// Sets start offsets of a share group. Fails with the first error of a partition.
pub async fn set_share_offsets(
    cluster: &Connection,
    group: &str,
    mut starts: Vec<(TopicPartition, i64)>,
) -> Result<(), AdminError> {
    starts.sort();
    let topics = starts.chunk_by(|a, b| a.0.topic == b.0.topic).map(|same| RequestedTopic {
        topic_name: same[0].0.topic.to_string(),
        partitions: same
            .iter()
            .map(|(of, start)| RequestedPartition {
                partition_index: of.partition,
                start_offset: *start,
            })
            .collect(),
    });

    let request =
        AlterShareGroupOffsetsRequest { group_id: group.into(), topics: topics.collect() };
    let r: AlterShareGroupOffsetsResponse =
        cluster.send(Target::Group(group.into()), request).await?;
    let code = r
        .responses
        .iter()
        .flat_map(|t| &t.partitions)
        .map(|p| p.error_code)
        .find(|code| code.is_err())
        .unwrap_or(r.error_code);

    accepted(code, &None)
}
