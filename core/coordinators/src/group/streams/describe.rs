//! StreamsGroupDescribe.

use std::collections::BTreeMap;

use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::streams_group_describe as wire;
use quipu_protocol::wire::messages::streams_group_describe::{Assignment, DescribedGroup, Member};
use quipu_protocol::wire::messages::streams_group_heartbeat::{Endpoint, KeyValue, TopicInfo};

use super::layout::Layout;
use super::tasks::Role;
use super::topology::{Internal, Topology};
use crate::coordinator::GroupTopics;
use crate::group::consumer::state::{ConsumerGroup, ConsumerMember};

/// Kafka's name for the rules in `assignor.rs`.
const ASSIGNOR: &str = "sticky";

impl ConsumerGroup {
    /// Describes a streams group, without its id. Fails if the client may not describe one of its
    /// topics.
    pub(crate) fn describe_streams(
        &self,
        topics: &dyn GroupTopics,
    ) -> Result<DescribedGroup, ErrorCode> {
        let (epoch, topology) =
            self.epoch.zip(self.topology()).ok_or(ErrorCode::GROUP_ID_NOT_FOUND)?;
        if !topology.topics().all(|name| topics.is_visible(name)) {
            return Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        }

        Ok(DescribedGroup {
            group_state: self.state().into(),
            group_epoch: epoch.saturating_add(self.target.is_outdated.into()),
            assignment_epoch: epoch,
            topology: Some(described(topology.clone(), &Layout::new(topology, topics))),
            members: self.members.keys().map(|id| self.describe_thread(id, topology)).collect(),
            assignor_name: Some(ASSIGNOR.into()),
            ..Default::default()
        })
    }

    fn describe_thread(&self, id: &str, topology: &Topology) -> Member {
        let tasks = |own| Assignment {
            active_tasks: topology.named(own, Role::Active),
            standby_tasks: topology.named(own, Role::Standby),
            warmup_tasks: Vec::new(),
        };

        let ConsumerMember { metadata, assignment } = self.members[id].clone();
        let process = metadata.process.unwrap_or_default();
        let offsets = self.target.streams.task_offsets.get(id);
        Member {
            member_id: id.into(),
            member_epoch: assignment.epoch,
            topology_epoch: topology.epoch,
            process_id: process.id,
            user_endpoint: process.endpoint.map(|(host, port)| Endpoint { host, port }),
            client_tags: pairs(process.tags),
            instance_id: metadata.instance,
            rack_id: metadata.rack,
            client_id: metadata.client_id,
            client_host: metadata.client_host,
            task_offsets: offsets.map(|own| own.reached.clone()).unwrap_or_default(),
            task_end_offsets: offsets.map(|own| own.ends.clone()).unwrap_or_default(),
            assignment: tasks(&assignment.assigned),
            target_assignment: tasks(self.target_of(id)),
            ..Default::default()
        }
    }
}

fn pairs(all: BTreeMap<String, String>) -> Vec<KeyValue> {
    all.into_iter().map(|(key, value)| KeyValue { key, value }).collect()
}

fn described(Topology { epoch, parts }: Topology, layout: &Layout) -> wire::Topology {
    let info = |(name, Internal { replication_factor, configs, .. }): (String, _)| TopicInfo {
        partitions: layout.size_of(&name),
        name,
        replication_factor,
        topic_configs: pairs(configs),
    };

    let parts = parts.into_iter().map(|part| wire::Subtopology {
        subtopology_id: part.id,
        source_topics: part.sources.into_iter().collect(),
        repartition_sink_topics: part.sinks.into_iter().collect(),
        state_changelog_topics: part.changelogs.into_iter().map(info).collect(),
        repartition_source_topics: part.repartitions.into_iter().map(info).collect(),
    });

    wire::Topology { epoch, subtopologies: Some(parts.collect()) }
}
