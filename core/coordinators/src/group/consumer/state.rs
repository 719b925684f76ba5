//! The state of a consumer group: what its records add up to, and the target that its members move
//! towards.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::config::group_protocols::Protocol;
use quipu_protocol::ids::TopicId;
use quipu_protocol::time::{Instant, Timestamp};
use quipu_protocol::wire::messages::streams_group_topology_description_update::TopologyDescription;

use super::records::{CurrentAssignment, GroupRecord, Kind, MemberMetadata, Partition, Partitions};
use super::regex::RegexScan;
use crate::group::records::Id;
use crate::group::streams::layout::Layout;
use crate::group::streams::task_offsets::TaskOffsets;
use crate::group::streams::topology::Topology;

/// The epoch of a static member that has left, and keeps its partitions until its session ends.
pub(crate) const AWAY: i32 = -2;

/// A member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ConsumerMember {
    pub metadata: MemberMetadata,
    pub assignment: CurrentAssignment,
}

/// A consumer, share or streams group. Only [`ConsumerGroup::apply`] changes the fields before
/// `target`.
#[derive(Debug, Default)]
pub(crate) struct ConsumerGroup {
    pub id: Id,
    /// `None` while the group is a classic one.
    pub epoch: Option<i32>,
    pub kind: Kind,
    /// The number of records that were applied.
    pub changes: u64,
    pub members: BTreeMap<String, ConsumerMember>,
    /// The member that holds each partition, and since which of its epochs. Of no use for what
    /// several may hold.
    pub owners: BTreeMap<Partition, (String, i32)>,
    pub target: Target,
    /// When the last member left, if this coordinator has seen it.
    pub emptied: Option<Timestamp>,
    /// The description of a streams group's topology, if this coordinator has received one.
    pub description: Option<TopologyDescription>,
}

/// The assignment that the group moves towards, and what it was computed from.
#[derive(Debug, Default)]
pub(crate) struct Target {
    /// A member without an entry keeps what it has.
    pub partitions: BTreeMap<String, Partitions>,
    pub is_outdated: bool,
    /// The next computation waits until then, so that members who join together share one.
    pub not_before: Instant,
    /// The subscribed topics with their ids and sizes.
    pub topics: BTreeMap<String, (TopicId, i32)>,
    /// The version of the metadata that they are from.
    pub version: Option<u64>,
    pub scans: BTreeMap<String, RegexScan>,
    pub streams: Streams,
}

/// What only a streams group has, while it has members.
#[derive(Debug, Default)]
pub(crate) struct Streams {
    pub layout: Layout,
    /// The version of the metadata that it is from.
    pub version: Option<u64>,
    /// When missing topics may be asked for again, and why that has failed last.
    pub creates_from: Instant,
    pub creation_error: Option<String>,
    /// The member that has asked all to shut down.
    pub shutdown_by: Option<String>,
    /// Whether one of these members has described the topology, and when one may be asked again.
    pub is_described: bool,
    pub asks_for_description_from: Instant,
    /// What each member has reported.
    pub task_offsets: BTreeMap<String, TaskOffsets>,
}

impl ConsumerGroup {
    pub(crate) fn new(id: Id) -> ConsumerGroup {
        ConsumerGroup { id, ..ConsumerGroup::default() }
    }

    /// Applies a record. After compaction, any of the earlier ones may be missing.
    pub(crate) fn apply(&mut self, record: GroupRecord) {
        self.changes += 1;
        match record {
            GroupRecord::Kind(kind) => {
                self.kind = kind;
                self.description = None;
            }
            GroupRecord::Epoch(epoch) => self.epoch = epoch,
            GroupRecord::MemberMetadata(id, Some(metadata)) => {
                self.members.entry(id).or_default().metadata = metadata
            }
            GroupRecord::CurrentAssignment(id, Some(assignment)) => self.hold(id, assignment),
            GroupRecord::MemberMetadata(id, None) | GroupRecord::CurrentAssignment(id, None) => {
                self.hold(id.clone(), CurrentAssignment::default());
                self.members.remove(&id);
                self.target.streams.task_offsets.remove(&id);
            }
        }
    }

    fn hold(&mut self, id: String, assignment: CurrentAssignment) {
        let own = &mut self.members.entry(id.clone()).or_default().assignment;
        let mut before = BTreeMap::new();
        for partition in own.all() {
            before.extend(
                self.owners.extract_if(partition..=partition, |_, (owner, _)| *owner == id),
            );
        }

        let since = |p: &Partition| {
            (*p, before.remove(p).unwrap_or_else(|| (id.clone(), assignment.epoch)))
        };
        self.owners.extend(assignment.all().map(since));
        *own = assignment;
    }

    pub(crate) fn is_active(&self) -> bool {
        self.epoch.is_some()
    }

    pub(crate) fn protocol(&self) -> Protocol {
        match self.kind {
            Kind::Consumer => Protocol::Consumer,
            Kind::Share => Protocol::Share,
            Kind::Streams(_) => Protocol::Streams,
        }
    }

    pub(crate) fn topology(&self) -> Option<&Topology> {
        if let Kind::Streams(topology) = &self.kind { Some(topology) } else { None }
    }

    pub(crate) fn target_of(&self, id: &str) -> &Partitions {
        self.target.partitions.get(id).unwrap_or_else(|| &self.members[id].assignment.assigned)
    }

    pub(crate) fn of_instance(&self, instance: &str) -> Option<&String> {
        self.members
            .iter()
            .find(|(_, m)| m.metadata.instance.as_deref() == Some(instance))
            .map(|(id, _)| id)
    }

    /// Returns the topics of all members, or `None` while a regular expression is not resolved.
    pub(crate) fn subscribed(&self) -> Option<BTreeSet<&str>> {
        let mut all = BTreeSet::new();
        for MemberMetadata { topics, regex, .. } in
            self.members.values().map(|member| &member.metadata)
        {
            let matched = regex
                .as_ref()
                .map_or(Some(topics), |pattern| self.target.scans.get(pattern)?.topics.as_ref())?;
            all.extend(topics.union(matched).map(String::as_str));
        }

        Some(all)
    }

    /// Returns whether a member has exactly its target.
    pub(crate) fn has_arrived(&self, id: &str) -> bool {
        let CurrentAssignment { epoch, assigned, revoking, .. } = &self.members[id].assignment;
        (Some(*epoch) == self.epoch || *epoch == AWAY)
            && revoking.is_empty()
            && assigned == self.target_of(id)
    }

    pub(crate) fn is_stable(&self) -> bool {
        !self.target.is_outdated && self.members.keys().all(|id| self.has_arrived(id))
    }

    /// Returns the state, named as in Kafka.
    pub(crate) fn state(&self) -> &'static str {
        match () {
            () if self.members.is_empty() => "Empty",
            () if self.kind == Kind::Share => "Stable",
            () if self.target.streams.layout.problem.is_some() => "NotReady",
            () if self.target.is_outdated => "Assigning",
            () if self.is_stable() => "Stable",
            () => "Reconciling",
        }
    }
}
