//! Requests the committed offsets of groups, for many groups with one request.

use std::collections::BTreeMap;

use futures::future::try_join_all;
use quipu_client::{CallError, Target, TopicPartition};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponse, OffsetFetchResponseGroup,
};

use crate::connection::Connection;
use crate::error::{AdminError, BrokerError, Missing};

/// The committed offsets of a group.
pub type Committed = BTreeMap<TopicPartition, i64>;

/// Returns the committed offsets of a group.
pub async fn of_group(cluster: &Connection, group: &str) -> Result<Committed, AdminError> {
    let found = fetch(cluster, Target::Group(group.into()), &[group]).await?.pop();
    let found = found.ok_or_else(|| AdminError::Incomplete(Missing::Group(group.into())))?;

    committed(found).map_err(|cause| AdminError::GroupOffsets { group: group.into(), cause })
}

/// Returns the committed offsets of groups that have the same coordinator, by group.
pub async fn of_groups(
    cluster: &Connection,
    coordinator: i32,
    groups: &[&str],
) -> Result<BTreeMap<String, Result<Committed, BrokerError>>, AdminError> {
    let target = || Target::Broker(BrokerId(coordinator));
    let found = match fetch(cluster, target(), groups).await {
        // Kafka before 3.0 takes one group in a request.
        Err(AdminError::Unanswered(CallError::Unsupported(_))) => {
            let each = groups.chunks(1).map(|one| fetch(cluster, target(), one));
            try_join_all(each).await?.concat()
        }
        found => found?,
    };

    Ok(found.into_iter().map(|group| (group.group_id.clone(), committed(group))).collect())
}

/// Requests all committed offsets of groups from their coordinator.
pub(crate) async fn fetch(
    cluster: &Connection,
    target: Target,
    groups: &[&str],
) -> Result<Vec<OffsetFetchResponseGroup>, AdminError> {
    let all_topics = |group: &&str| OffsetFetchRequestGroup {
        group_id: group.to_string(),
        topics: None,
        ..Default::default()
    };
    let request = OffsetFetchRequest {
        groups: groups.iter().map(all_topics).collect(),
        ..Default::default()
    };
    let mut found = cluster.send::<OffsetFetchResponse>(target, request).await?.groups;

    // Old versions of the response do not name their only group.
    if let ([group], [only]) = (groups, &mut found[..]) {
        only.group_id = group.to_string();
    }
    Ok(found)
}

/// Fails with the error of a group. A group that does not exist merely has no offsets.
pub(crate) fn check(group: &OffsetFetchResponseGroup) -> Result<(), BrokerError> {
    match group.error_code {
        ErrorCode::GROUP_ID_NOT_FOUND => Ok(()),
        code => BrokerError::check(code, None),
    }
}

fn committed(group: OffsetFetchResponseGroup) -> Result<Committed, BrokerError> {
    check(&group)?;

    let mut committed = Committed::new();
    for topic in group.topics {
        for part in topic.partitions.iter().filter(|part| part.committed_offset >= 0) {
            let partition = TopicPartition::new(topic.name.as_str(), part.partition_index);
            committed.insert(partition, part.committed_offset);
        }
    }

    Ok(committed)
}
