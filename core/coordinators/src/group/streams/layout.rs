//! How many partitions the internal topics of a topology need, how many tasks it has, and why it
//! cannot run yet.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use quipu_protocol::wire::messages::streams_group_heartbeat::Status;

use super::topology::{Internal, Subtopology, Topology};
use crate::coordinator::TopicView;

/// The codes of a member's status.
const MISSING_SOURCE_TOPICS: i8 = 1;
const INCORRECTLY_PARTITIONED_TOPICS: i8 = 2;
pub(super) const MISSING_INTERNAL_TOPICS: i8 = 3;
pub(super) const SHUTDOWN_APPLICATION: i8 = 4;
pub(super) const ASSIGNMENT_DELAYED: i8 = 5;
pub(super) const MISSING_CLIENT_TAGS: i8 = 6;
/// The longest chain of repartition topics.
const MAX_DEPTH: usize = 100;
/// The most topics that a status names, and that are created at once.
const MAX_NAMED: usize = 50;

/// A topology, applied to the topics that exist.
#[derive(Debug, Default)]
pub(crate) struct Layout {
    /// The partitions that each topic has or needs.
    pub sizes: BTreeMap<String, i32>,
    /// The number of tasks of each subtopology, and whether they have state. Empty while there is a
    /// problem.
    pub tasks: Vec<(i32, bool)>,
    pub problem: Option<Status>,
    /// The next topics to create.
    pub missing: Vec<CreatableTopic>,
}

impl Layout {
    pub(crate) fn new(topology: &Topology, topics: &dyn TopicView) -> Layout {
        let mut layout = Layout::default();
        match layout
            .size(&topology.parts, topics)
            .and_then(|()| layout.compare(&topology.parts, topics))
        {
            Ok(()) => {
                layout.tasks = topology
                    .parts
                    .iter()
                    .map(|part| (layout.largest(part.inputs()), !part.changelogs.is_empty()))
                    .collect()
            }
            Err((status_code, status_detail)) => {
                layout.problem = Some(Status { status_code, status_detail })
            }
        }

        layout
    }

    pub(super) fn size_of(&self, topic: &str) -> i32 {
        self.sizes.get(topic).copied().unwrap_or(0)
    }

    fn largest<'a>(&self, topics: impl Iterator<Item = &'a String>) -> i32 {
        topics.map(|name| self.size_of(name)).max().unwrap_or(0)
    }

    /// Follows the rules of Kafka Streams with the classic protocol, so that the topics that it has
    /// created fit.
    fn size(&mut self, parts: &[Subtopology], topics: &dyn TopicView) -> Result<(), (i8, String)> {
        let sources = parts.iter().flat_map(|part| &part.sources);
        let missing =
            listed(sources.clone().filter(|name| topics.partitions(name).is_none()).cloned());

        if !missing.is_empty() {
            return Err((MISSING_SOURCE_TOPICS, format!("Source topics {missing} are missing.")));
        }

        self.sizes
            .extend(sources.filter_map(|name| Some((name.clone(), topics.partitions(name)?))));
        let given = parts
            .iter()
            .flat_map(|part| &part.repartitions)
            .filter(|(_, topic)| topic.partitions > 0);

        self.sizes.extend(given.map(|(name, topic)| (name.clone(), topic.partitions)));
        let fixed: BTreeSet<String> = self.sizes.keys().cloned().collect();
        for _ in 0..MAX_DEPTH {
            if parts
                .iter()
                .map(|part| self.grow(part, part.sinks.difference(&fixed)))
                .sum::<usize>()
                == 0
            {
                break;
            }
        }

        for joined in parts.iter().flat_map(|part| &part.joined) {
            let size = joined
                .intersection(&fixed)
                .next()
                .map_or(self.largest(joined.iter()), |name| self.size_of(name));

            if joined.intersection(&fixed).any(|name| self.size_of(name) != size) {
                let each = listed(
                    joined
                        .intersection(&fixed)
                        .map(|name| format!("{name} has {}", self.size_of(name))),
                );

                let mut why =
                    format!("Joined topics need the same number of partitions, but {each}.");
                why.extend(self.repartition_mismatch(parts, joined.intersection(&fixed)));
                return Err((INCORRECTLY_PARTITIONED_TOPICS, why));
            }

            self.sizes.extend(joined.iter().map(|name| (name.clone(), size)));
        }

        for part in parts {
            self.grow(part, part.changelogs.keys().filter(|name| !fixed.contains(*name)));
        }
        Ok(())
    }

    /// Names a repartition topic whose size differs from that of a source topic that it is joined
    /// with, in the words of the classic protocol.
    fn repartition_mismatch<'a>(
        &self,
        parts: &[Subtopology],
        joined: impl Iterator<Item = &'a String>,
    ) -> Option<String> {
        let is_repartition =
            |name: &&String| parts.iter().any(|part| part.repartitions.contains_key(*name));
        let (repartitions, sources): (Vec<_>, Vec<_>) = joined.partition(is_repartition);

        let source_size = self.size_of(sources.first()?);
        let name = repartitions.into_iter().find(|name| self.size_of(name) != source_size)?;

        Some(format!(
            " Number of partitions [{}] of repartition topic [{name}] doesn't match number of \
             partitions [{source_size}] of the source topic.",
            self.size_of(name)
        ))
    }

    /// Gives topics at least one partition for each task that writes to them. Returns how many have
    /// grown.
    fn grow<'a>(
        &mut self,
        writer: &Subtopology,
        topics: impl Iterator<Item = &'a String>,
    ) -> usize {
        let tasks = self.largest(writer.inputs());
        let small: Vec<&String> = topics.filter(|name| self.size_of(name) < tasks).collect();
        self.sizes.extend(small.iter().map(|name| (name.to_string(), tasks)));
        small.len()
    }

    fn compare(
        &mut self,
        parts: &[Subtopology],
        topics: &dyn TopicView,
    ) -> Result<(), (i8, String)> {
        let internal: BTreeMap<_, _> = parts
            .iter()
            .flat_map(|part| part.repartitions.iter().chain(&part.changelogs))
            .collect();

        for name in internal.keys() {
            let why = match (topics.partitions(name), self.size_of(name)) {
                (_, 0) => {
                    format!("No records from a source topic reach {name}; correct the topology.")
                }
                (Some(has), needs) if has != needs => format!(
                    "{name} has {has} partitions, but needs {needs}; run \
                     kafka-streams-application-reset."
                ),
                _ => continue,
            };

            return Err((INCORRECTLY_PARTITIONED_TOPICS, why));
        }

        let missing = internal
            .into_iter()
            .filter(|(name, _)| topics.partitions(name).is_none())
            .take(MAX_NAMED);
        self.missing =
            missing.map(|(name, topic)| creatable(name, topic, self.size_of(name))).collect();

        match listed(self.missing.iter().map(|topic| topic.name.clone())) {
            names if names.is_empty() => Ok(()),
            names => {
                Err((MISSING_INTERNAL_TOPICS, format!("Internal topics are missing: {names}")))
            }
        }
    }
}

fn listed(names: impl Iterator<Item = String>) -> String {
    names.take(MAX_NAMED).collect::<Vec<_>>().join(", ")
}

fn creatable(name: &str, topic: &Internal, num_partitions: i32) -> CreatableTopic {
    let configs = topic
        .configs
        .clone()
        .into_iter()
        .map(|(name, value)| CreatableTopicConfig { name, value: Some(value) })
        .collect();

    let replication_factor =
        if topic.replication_factor == 0 { -1 } else { topic.replication_factor };
    CreatableTopic {
        name: name.into(),
        num_partitions,
        replication_factor,
        assignments: Vec::new(),
        configs,
    }
}
