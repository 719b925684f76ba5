//! What a streams application says about itself. These types are stored as postcard, so their
//! fields cannot change.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::TopicId;
use quipu_protocol::wire::messages::streams_group_heartbeat as wire;
use quipu_protocol::wire::messages::streams_group_heartbeat::{KeyValue, TaskIds, TopicInfo};
use serde::{Deserialize, Serialize};

use super::tasks::{Role, Task, split};

/// The most entries in all lists of a topology.
const MAX_ENTRIES: usize = 10_000;

/// The process that a member is a thread of.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Process {
    pub id: String,
    /// `application.server`.
    pub endpoint: Option<(String, u16)>,
    pub tags: BTreeMap<String, String>,
}

/// A topology, with all lists in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Topology {
    pub epoch: i32,
    pub parts: Vec<Subtopology>,
}

/// A part of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Subtopology {
    pub id: String,
    /// The topics of users that it reads.
    pub sources: BTreeSet<String>,
    /// The repartition topics that it reads.
    pub repartitions: BTreeMap<String, Internal>,
    /// Those that it writes.
    pub sinks: BTreeSet<String>,
    pub changelogs: BTreeMap<String, Internal>,
    /// Inputs that are joined, and so need equally many partitions.
    pub joined: BTreeSet<BTreeSet<String>>,
}

/// How an internal topic is created. 0 leaves a number to the broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Internal {
    pub partitions: i32,
    pub replication_factor: i16,
    pub configs: BTreeMap<String, String>,
}

pub(super) fn by_key(pairs: Vec<KeyValue>) -> BTreeMap<String, String> {
    pairs.into_iter().map(|pair| (pair.key, pair.value)).collect()
}

/// The reason why a topology is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum TopologyError {
    #[error("The topology has more than 10,000 parts and topics; split the application.")]
    TooLarge,
    #[error("Each subtopology needs an id and source topics of its own.")]
    SharedSource,
    #[error("Source topics must be named; for a pattern, set group.protocol=classic.")]
    SourcePattern,
    #[error("A changelog topic has one partition for each task, and cannot set their number.")]
    SizedChangelog,
    #[error("A copartition group refers to no source topic.")]
    UnknownCopartition,
}

impl Topology {
    /// Reads a topology, or says what is wrong with it.
    pub(super) fn new(topology: wire::Topology) -> Result<Topology, TopologyError> {
        let wire::Topology { epoch, subtopologies } = topology;
        let entries = |part: &wire::Subtopology| {
            let joined = part
                .copartition_groups
                .iter()
                .map(|g| 1 + g.source_topics.len() + g.repartition_source_topics.len());
            let internal = part.repartition_source_topics.len()
                + part.repartition_sink_topics.len()
                + part.state_changelog_topics.len();

            1 + part.source_topics.len() + internal + joined.sum::<usize>()
        };
        if subtopologies.iter().map(entries).sum::<usize>() > MAX_ENTRIES {
            return Err(TopologyError::TooLarge);
        }

        let mut parts =
            subtopologies.into_iter().map(Subtopology::new).collect::<Result<Vec<_>, _>>()?;
        parts.sort_by(|a, b| a.id.cmp(&b.id));

        let mut read = BTreeSet::new();
        if parts.windows(2).any(|two| two[0].id == two[1].id)
            || !parts.iter().flat_map(Subtopology::inputs).all(|name| read.insert(name))
        {
            return Err(TopologyError::SharedSource);
        }

        Ok(Topology { epoch, parts })
    }

    /// Returns all topics that are read or written.
    pub(super) fn topics(&self) -> impl Iterator<Item = &String> {
        self.parts
            .iter()
            .flat_map(|part| part.inputs().chain(&part.sinks).chain(part.changelogs.keys()))
    }

    /// Returns the id of the active tasks that read a topic.
    pub(crate) fn reader_of(&self, topic: &str) -> Option<TopicId> {
        let reads = |part: &Subtopology| {
            part.sources.contains(topic) || part.repartitions.contains_key(topic)
        };
        self.parts.iter().position(reads).map(|at| Role::Active.of(at))
    }

    /// Returns the tasks in one role, as clients name them.
    pub(super) fn named(&self, tasks: &BTreeSet<Task>, role: Role) -> Vec<TaskIds> {
        let own: Vec<&Task> = tasks.iter().filter(|(id, _)| split(*id).0 == role).collect();
        let named = own.chunk_by(|a, b| a.0 == b.0).filter_map(|same| {
            Some(TaskIds {
                subtopology_id: self.parts.get(split(same[0].0).1)?.id.clone(),
                partitions: same.iter().map(|task| task.1).collect(),
            })
        });

        named.collect()
    }
}

impl Subtopology {
    fn new(part: wire::Subtopology) -> Result<Subtopology, TopologyError> {
        if !part.source_topic_regex.is_empty() {
            return Err(TopologyError::SourcePattern);
        } else if part.state_changelog_topics.iter().any(|topic| topic.partitions != 0) {
            return Err(TopologyError::SizedChangelog);
        }

        let joined = part.copartition_groups.iter().map(|group| {
            let sources =
                group.source_topics.iter().map(|at| part.source_topics.get(*at as usize).cloned());
            let others = group
                .repartition_source_topics
                .iter()
                .map(|at| Some(part.repartition_source_topics.get(*at as usize)?.name.clone()));
            sources.chain(others).collect::<Option<_>>()
        });

        let internal = |TopicInfo { name, partitions, replication_factor, topic_configs }| {
            (name, Internal { partitions, replication_factor, configs: by_key(topic_configs) })
        };
        Ok(Subtopology {
            joined: joined.collect::<Option<_>>().ok_or(TopologyError::UnknownCopartition)?,
            id: part.subtopology_id,
            sources: part.source_topics.into_iter().collect(),
            repartitions: part.repartition_source_topics.into_iter().map(internal).collect(),
            sinks: part.repartition_sink_topics.into_iter().collect(),
            changelogs: part.state_changelog_topics.into_iter().map(internal).collect(),
        })
    }

    /// Returns all topics that it reads.
    pub(super) fn inputs(&self) -> impl Iterator<Item = &String> {
        self.sources.iter().chain(self.repartitions.keys())
    }
}
