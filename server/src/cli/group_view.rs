//! The state of a consumer group: its members, the partitions that each reads, the committed
//! offsets and the lag.

use std::collections::{BTreeMap, BTreeSet};

use quipu_client::{Target, TopicPartition};
use quipu_core::wire::ErrorCode;
use quipu_core::wire::consumer_protocol::decode_assignment;
use quipu_core::wire::messages::describe_groups::{
    DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup, DescribedGroupMember,
};
use quipu_core::wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponse,
};
use serde_json::{Value, json};

use super::group_kinds::{self, SHARE, STREAMS};
use super::offsets::{END, Offsets, offsets, questions};
use super::remote::{Cluster, Failed, told};
use super::table::{printable, table};

/// The state of a consumer group.
#[derive(Debug)]
pub(crate) struct GroupView {
    pub(crate) group: DescribedGroup,
    /// The committed offsets.
    pub(crate) committed: BTreeMap<TopicPartition, i64>,
    /// The end offsets of all partitions that are committed or assigned.
    ends: Offsets,
    /// The readers of each partition, as indexes into the members.
    readers: BTreeMap<TopicPartition, Vec<usize>>,
    /// The lags of a share group, which may have finished records beyond its start offsets.
    lags: BTreeMap<TopicPartition, i64>,
}

/// The state that DescribeGroups returns for a group that does not exist.
const DEAD: &str = "Dead";

impl GroupView {
    /// Requests the state of a group. Fails if the group does not exist.
    pub(crate) async fn look(cluster: &Cluster, group: &str) -> Result<GroupView, Failed> {
        let missing = || {
            Failed::one(format!(
                "group {group} does not exist; `quipu group list` lists all groups"
            ))
        };
        GroupView::find(cluster, group).await?.ok_or_else(missing)
    }

    /// Requests the state of a group. Returns `None` if it has neither members nor committed
    /// offsets.
    pub(crate) async fn find(cluster: &Cluster, group: &str) -> Result<Option<GroupView>, Failed> {
        let mut described = describe(cluster, group).await?;
        if described.group_state == DEAD {
            described = group_kinds::describe(cluster, group).await?.unwrap_or(described);
        }
        let mut committed = committed(cluster, group).await?;
        let mut lags = BTreeMap::new();
        if described.protocol_type == SHARE {
            for topic in group_kinds::share_offsets(cluster, group).await? {
                for part in topic.partitions.iter().filter(|part| part.start_offset >= 0) {
                    let of = TopicPartition::new(topic.topic_name.as_str(), part.partition_index);
                    lags.extend((part.lag >= 0).then(|| (of.clone(), part.lag)));
                    committed.insert(of, part.start_offset);
                }
            }
        }
        if described.group_state == DEAD && committed.is_empty() {
            return Ok(None);
        }
        let readers = readers(&described);
        let topics: BTreeSet<String> =
            committed.keys().chain(readers.keys()).map(|of| of.topic.to_string()).collect();
        let ends = ends(cluster, &topics.into_iter().collect::<Vec<_>>()).await?;
        Ok(Some(GroupView { group: described, committed, ends, readers, lags }))
    }

    /// Returns whether the group has no members, so that its offsets may be moved.
    pub(crate) fn is_empty(&self) -> bool {
        self.group.members.is_empty()
    }

    pub(crate) fn partitions(&self) -> BTreeSet<&TopicPartition> {
        self.committed.keys().chain(self.readers.keys()).collect()
    }

    pub(crate) fn end(&self, of: &TopicPartition) -> Option<i64> {
        self.ends.get(of).and_then(|found| found.ok())
    }

    pub(crate) fn lag(&self, of: &TopicPartition) -> Option<i64> {
        self.lags
            .get(of)
            .copied()
            .or_else(|| Some((self.end(of)? - self.committed.get(of)?).max(0)))
    }

    pub(crate) fn reader(&self, of: &TopicPartition) -> Option<&DescribedGroupMember> {
        self.readers.get(of).and_then(|all| self.group.members.get(*all.first()?))
    }

    /// Formats the state for users.
    pub(crate) fn text(&self) -> String {
        let group = &self.group;
        let protocol = if group.protocol_data.is_empty() {
            "-".into()
        } else {
            printable(&group.protocol_data)
        };
        let mut out = format!(
            "group {}  state {}  members {}  assignor {protocol}\n",
            printable(&group.group_id),
            group.group_state,
            group.members.len()
        );
        let number = |n: Option<i64>| n.map_or("-".to_string(), |n| n.to_string());
        let row = |of: &TopicPartition| {
            let reader = self.reader(of);
            let said = |text: fn(&DescribedGroupMember) -> &String| {
                reader.map_or("-".into(), |m| text(m).clone())
            };
            vec![
                of.topic.to_string(),
                of.partition.to_string(),
                number(self.committed.get(of).copied()),
                number(self.end(of)),
                number(self.lag(of)),
                said(|m| &m.member_id),
                said(|m| &m.client_host),
            ]
        };
        let rows: Vec<Vec<String>> = self.partitions().into_iter().map(row).collect();
        out += &table(&["TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "MEMBER", "HOST"], &rows);
        for (i, member) in group.members.iter().enumerate() {
            if !self.readers.values().any(|all| all.contains(&i)) {
                out.push_str(&format!(
                    "member {} at {} reads nothing\n",
                    printable(&member.member_id),
                    member.client_host
                ));
            }
        }
        out
    }

    /// Formats the state for programs.
    pub(crate) fn json(&self) -> Value {
        let partition = |of: &TopicPartition| {
            json!({"topic": &*of.topic, "partition": of.partition, "committed": self.committed.get(of),
                "end": self.end(of), "lag": self.lag(of), "member": self.reader(of).map(|m| &m.member_id)})
        };
        let member = |m: &DescribedGroupMember| {
            json!({"member": m.member_id, "client_id": m.client_id, "host": m.client_host,
                "instance": m.group_instance_id})
        };
        json!({"group": self.group.group_id, "state": self.group.group_state, "assignor": self.group.protocol_data,
            "members": self.group.members.iter().map(member).collect::<Vec<_>>(),
            "partitions": self.partitions().into_iter().map(partition).collect::<Vec<_>>()})
    }
}

async fn describe(cluster: &Cluster, group: &str) -> Result<DescribedGroup, Failed> {
    let request = DescribeGroupsRequest { groups: vec![group.to_string()], ..Default::default() };
    let r: DescribeGroupsResponse = cluster.ask(Target::Group(group.to_string()), request).await?;
    let found = r.groups.into_iter().find(|g| g.group_id == group);
    match found {
        // Since version 6 an unknown group is an error. Before, it is a group in the state `Dead`.
        Some(g) if g.error_code == ErrorCode::GROUP_ID_NOT_FOUND => {
            Ok(DescribedGroup { error_code: ErrorCode::NONE, group_state: DEAD.into(), ..g })
        }
        Some(g) if g.error_code.is_err() => Err(Failed::one(format!(
            "group {group}: {}",
            told(g.error_code, g.error_message.as_deref())
        ))),
        Some(g) => Ok(g),
        None => Err(Failed::one(format!("the broker's response does not contain group {group}"))),
    }
}

/// Returns the committed offsets of a group.
async fn committed(
    cluster: &Cluster,
    group: &str,
) -> Result<BTreeMap<TopicPartition, i64>, Failed> {
    let asked =
        OffsetFetchRequestGroup { group_id: group.to_string(), topics: None, ..Default::default() };
    let request = OffsetFetchRequest { groups: vec![asked], ..Default::default() };
    let r: OffsetFetchResponse = cluster.ask(Target::Group(group.to_string()), request).await?;
    let mut committed = BTreeMap::new();
    for found in r.groups {
        if found.error_code.is_err() && found.error_code != ErrorCode::GROUP_ID_NOT_FOUND {
            return Err(Failed::one(format!(
                "offsets of group {group}: {}",
                told(found.error_code, None)
            )));
        }
        for topic in found.topics {
            for part in topic.partitions.iter().filter(|p| p.committed_offset >= 0) {
                committed.insert(
                    TopicPartition::new(topic.name.as_str(), part.partition_index),
                    part.committed_offset,
                );
            }
        }
    }
    Ok(committed)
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

async fn ends(cluster: &Cluster, topics: &[String]) -> Result<Offsets, Failed> {
    if topics.is_empty() {
        return Ok(Offsets::new());
    }
    let r = cluster.metadata(Some(topics)).await?;
    let asked: Vec<_> = r.topics.iter().flat_map(|t| questions(t, END).0).collect();
    offsets(cluster, &asked).await
}
