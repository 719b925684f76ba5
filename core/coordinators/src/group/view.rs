//! A read-only view of groups for checkers in tests. Requests are not answered from it.

use bytes::Bytes;
use quipu_base::config::group_protocols::Protocol;
use quipu_protocol::ids::Offset;

use super::Groups;
use super::consumer::classic_members::encoded;
use super::consumer::state::ConsumerGroup;
use super::offsets::ByTopic;
use super::state::Group;
use super::streams::tasks::{Role, split};

/// The current state of a group in its coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupView {
    /// Its group id.
    pub id: String,
    /// Its state, named as in Kafka.
    pub state: &'static str,
    /// Whether it is a share group, whose members may have the same partitions.
    pub is_shared: bool,
    /// The generation.
    pub generation: i32,
    /// Its members, ordered by member id.
    pub members: Vec<MemberView>,
    /// Its committed offsets.
    pub offsets: Vec<(String, i32, Offset)>,
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberView {
    /// The member id.
    pub id: String,
    /// `group.instance.id` of a static member.
    pub instance: Option<String>,
    /// Its assignment in this generation, which is empty unless the group is stable.
    pub assignment: Bytes,
    /// Its epoch in a consumer group. The assignment is then all that it holds, with topic ids as
    /// names.
    pub epoch: Option<i32>,
    /// Its process in a streams group. The names are then ids of subtopologies, after `standby `
    /// for standby tasks.
    pub process: String,
}

impl Groups {
    /// Returns whether a group exists in a shard that is led here.
    pub fn has(&self, group_id: &str) -> bool {
        self.shards.state(self.shard_of(group_id)).groups.contains_key(group_id)
    }

    /// Returns the groups of all shards that are led here, ordered by shard and group id.
    pub fn view(&self) -> Vec<GroupView> {
        let led = self.shards.led().map(|shard| self.shards.state(shard));
        led.flat_map(|s| s.groups.values().map(|group| view(group, s.offsets.of(&group.id))))
            .collect()
    }
}

fn view(group: &Group, offsets: Option<&ByTopic>) -> GroupView {
    let stored = group.classic.stored.as_ref().filter(|s| s.generation == group.classic.generation);
    let assignment = |id: &str| {
        let member = stored.and_then(|s| s.members.get(id));
        member.map(|m| m.assignment.clone()).unwrap_or_default()
    };
    let offsets = offsets.into_iter().flatten().flat_map(|(topic, of)| {
        of.iter()
            .map(|(partition, committed)| (topic.clone(), *partition, Offset(committed.offset)))
    });

    GroupView {
        id: group.id.to_string(),
        state: if group.consumer.is_active() {
            group.consumer.state()
        } else {
            group.classic.state.name()
        },
        is_shared: group.consumer.protocol() == Protocol::Share,
        generation: group.classic.generation,
        members: group
            .classic
            .roster
            .members
            .iter()
            .map(|(id, member)| MemberView {
                id: id.to_string(),
                instance: member.instance.as_ref().map(ToString::to_string),
                assignment: assignment(id),
                epoch: None,
                process: String::new(),
            })
            .chain(consumers(&group.consumer))
            .collect(),
        offsets: offsets.collect(),
    }
}

fn consumers(group: &ConsumerGroup) -> impl Iterator<Item = MemberView> {
    let name = |id| match (group.topology(), split(id)) {
        (None, _) => Some(id.to_string()),
        (Some(topology), (Role::Active, at)) => Some(topology.parts.get(at)?.id.clone()),
        (Some(topology), (Role::Standby, at)) => {
            Some(format!("standby {}", topology.parts.get(at)?.id))
        }
    };

    group.members.iter().map(move |(id, member)| MemberView {
        id: id.clone(),
        instance: member.metadata.instance.clone(),
        assignment: encoded(member.assignment.all(), name),
        epoch: Some(member.assignment.epoch),
        process: member.metadata.process_id().into(),
    })
}
