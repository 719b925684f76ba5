//! The state of a consumer group: its members, the partitions that each reads, the committed
//! offsets and the lag.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quipu_client::{Target, TopicPartition};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::consumer_protocol::decode_assignment;
use quipu_protocol::wire::messages::describe_groups::{
    DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup, DescribedGroupMember,
};

use super::offsets::{END, START, queries};
use super::share_groups::{self, SHARE, STREAMS};
use crate::connection::Connection;
use crate::error::{AdminError, BrokerError, Missing};
use crate::group_offsets;
use crate::lag::{LogRanges, Positions, TotalLag};
use crate::offsets::list_offsets;

/// The state of a consumer group.
#[derive(Debug)]
pub struct GroupView {
    /// The state, the protocol and the members.
    pub group: DescribedGroup,
    /// The committed offsets.
    pub committed: BTreeMap<TopicPartition, i64>,
    /// All partitions of the topics that are committed or assigned.
    logs: LogRanges,
    /// The topics that members read and the user may not describe.
    denied_topics: Vec<String>,
    /// The readers of each partition, as indexes into the members.
    readers: BTreeMap<TopicPartition, Vec<usize>>,
    positions: Positions,
}

/// The state that DescribeGroups returns for a group that does not exist.
const DEAD: &str = "Dead";

impl GroupView {
    /// Requests the state of a group. Fails if the group does not exist.
    pub async fn describe(cluster: &Connection, group: &str) -> Result<GroupView, AdminError> {
        let missing = || AdminError::GroupNotFound { group: group.to_string() };
        GroupView::find(cluster, group).await?.ok_or_else(missing)
    }

    /// Requests the state of a group. Returns `None` if it has neither members nor committed
    /// offsets.
    pub async fn find(cluster: &Connection, group: &str) -> Result<Option<GroupView>, AdminError> {
        let mut described = describe(cluster, group).await?;
        if described.group_state == DEAD {
            described = share_groups::describe(cluster, group).await?.unwrap_or(described);
        }

        let positions = match &*described.protocol_type {
            SHARE => Positions::of_share_group(cluster, group).await?,
            _ => Positions::of_committed(group_offsets::of_group(cluster, group).await?),
        };
        let committed = positions.offsets.clone();

        if described.group_state == DEAD && committed.is_empty() {
            return Ok(None);
        }

        let readers = readers(&described);
        let topics: BTreeSet<String> =
            committed.keys().chain(readers.keys()).map(|of| of.topic.to_string()).collect();
        let (logs, denied_topics) =
            log_ranges(cluster, &topics.into_iter().collect::<Vec<_>>()).await?;
        Ok(Some(GroupView { group: described, committed, logs, denied_topics, readers, positions }))
    }

    /// Returns whether the group has no members, so that its offsets may be moved.
    pub fn is_empty(&self) -> bool {
        self.group.members.is_empty()
    }

    /// Returns the partitions that are assigned or have a committed offset.
    pub fn partitions(&self) -> BTreeSet<&TopicPartition> {
        self.committed.keys().chain(self.readers.keys()).collect()
    }

    /// Returns the high watermark of a partition, if its leader has reported it.
    pub fn end(&self, of: &TopicPartition) -> Option<i64> {
        self.logs.get(of).map(|log| log.end)
    }

    /// Returns the number of records that the group has yet to process in a partition.
    pub fn lag(&self, of: &TopicPartition) -> Option<i64> {
        self.positions.lag(of, &self.logs)
    }

    /// Returns the sum of the lags in all partitions with a committed offset. `None` if there is no
    /// such partition, or the lag in one of them is not known.
    pub fn total_lag(&self) -> Option<i64> {
        self.lags().map(|total| total.records)
    }

    /// Returns that sum, and the records that it leaves out.
    pub fn lags(&self) -> Option<TotalLag> {
        self.positions.total(None, &self.logs)
    }

    /// Returns the offsets that the group has yet to read in a partition. Without an offset of the
    /// group, these are all.
    pub fn unread(&self, of: &TopicPartition) -> Option<std::ops::Range<i64>> {
        let log = self.logs.get(of)?;
        Some(self.committed.get(of).map_or(log.start, |offset| log.start.max(*offset))..log.end)
    }

    /// Returns the partitions of the group's topics that have records, but count in no lag
    /// because the group has no offset for them.
    pub fn uncommitted(&self) -> impl Iterator<Item = &TopicPartition> {
        self.positions.without_offset(&self.logs).map(|(of, _)| of)
    }

    /// Returns the partitions whose lag is unknown because no leader has reported their end.
    pub fn without_end(&self) -> impl Iterator<Item = &TopicPartition> {
        let is_denied = |of: &TopicPartition| self.denied_topics.iter().any(|it| **it == *of.topic);

        self.committed.keys().filter(move |of| self.lag(of).is_none() && !is_denied(of))
    }

    /// Returns an error for each topic whose end offsets the user may not see.
    pub fn denials(&self) -> Vec<AdminError> {
        let denial = |topic: &String| AdminError::Topic {
            topic: topic.clone(),
            cause: BrokerError::new(ErrorCode::TOPIC_AUTHORIZATION_FAILED, None),
        };
        self.denied_topics.iter().map(denial).collect()
    }

    /// Returns the members to which no partition is assigned.
    pub fn idle_members(&self) -> impl Iterator<Item = &DescribedGroupMember> {
        let is_idle = |index: &usize| !self.readers.values().any(|all| all.contains(index));
        (0..self.group.members.len()).filter(is_idle).map(|index| &self.group.members[index])
    }

    /// Returns each assigned partition with each member that reads it, in the order of partitions.
    pub fn assignments(&self) -> impl Iterator<Item = (&TopicPartition, &DescribedGroupMember)> {
        self.readers.iter().flat_map(move |(of, all)| {
            all.iter().map(move |index| (of, &self.group.members[*index]))
        })
    }

    /// Returns the member that reads a partition, or the first of several.
    pub fn reader(&self, of: &TopicPartition) -> Option<&DescribedGroupMember> {
        self.readers.get(of).and_then(|all| self.group.members.get(*all.first()?))
    }
}

/// Requests the topics that are assigned to the members of a group.
pub async fn assigned_topics(
    cluster: &Connection,
    group: &str,
) -> Result<BTreeSet<Arc<str>>, AdminError> {
    Ok(readers(&describe(cluster, group).await?).into_keys().map(|of| of.topic).collect())
}

async fn describe(cluster: &Connection, group: &str) -> Result<DescribedGroup, AdminError> {
    let request = DescribeGroupsRequest { groups: vec![group.to_string()], ..Default::default() };
    let r: DescribeGroupsResponse = cluster.send(Target::Group(group.to_string()), request).await?;
    let found = r.groups.into_iter().find(|g| g.group_id == group);

    match found {
        // Since version 6 an unknown group is an error. Before, it is a group in the state `Dead`.
        Some(g) if g.error_code == ErrorCode::GROUP_ID_NOT_FOUND => {
            Ok(DescribedGroup { error_code: ErrorCode::NONE, group_state: DEAD.into(), ..g })
        }
        Some(g) if g.error_code.is_err() => Err(AdminError::Group {
            group: group.to_string(),
            cause: BrokerError::new(g.error_code, g.error_message.as_deref()),
        }),
        Some(g) => Ok(g),
        None => Err(AdminError::Incomplete(Missing::Group(group.into()))),
    }
}

/// Returns the readers of each partition, if the members are consumers of any kind.
fn readers(group: &DescribedGroup) -> BTreeMap<TopicPartition, Vec<usize>> {
    let mut readers = BTreeMap::<_, Vec<_>>::new();
    if !["consumer", SHARE, STREAMS].contains(&&*group.protocol_type) {
        return readers;
    }

    for (i, member) in group.members.iter().enumerate() {
        let Ok((_, assignment)) = decode_assignment(&member.member_assignment) else { continue };
        for topic in assignment.assigned_partitions {
            let of = |p: i32| TopicPartition::new(topic.topic.as_str(), p);
            topic.partitions.iter().for_each(|p| readers.entry(of(*p)).or_default().push(i));
        }
    }

    readers
}

/// Returns the offsets that these topics have, and the topics that the user may not describe.
async fn log_ranges(
    cluster: &Connection,
    topics: &[String],
) -> Result<(LogRanges, Vec<String>), AdminError> {
    if topics.is_empty() {
        return Ok(Default::default());
    }

    let r = cluster.metadata(Some(topics)).await?;
    let [starts, ends]: [Vec<_>; 2] =
        [START, END].map(|at| r.topics.iter().flat_map(|topic| queries(topic, at).0).collect());
    let (starts, ends) =
        tokio::try_join!(list_offsets(cluster, &starts), list_offsets(cluster, &ends))?;

    let logs = ends.into_iter().filter_map(|(of, end)| {
        let range = starts.get(&of)?.ok()?..end.ok()?;
        Some((of, range))
    });
    let denied = r.topics.into_iter().filter(|t| t.error_code.is_denial()).filter_map(|t| t.name);
    Ok((logs.collect(), denied.collect()))
}
