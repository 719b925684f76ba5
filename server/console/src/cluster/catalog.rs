//! All topics and partitions that a login may see, in the orders in which pages list them.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_picture::picture::Condition;
use quipu_protocol::wire::messages::metadata::{
    MetadataResponse, MetadataResponsePartition, MetadataResponseTopic,
};

/// The metadata of the whole cluster.
pub(crate) struct Catalog {
    /// Its topics are ordered by name, and their partitions by number.
    pub(crate) metadata: MetadataResponse,
    /// All partitions, as the places of the topic and of the partition in it. The unhealthy ones
    /// come first, and those of users before internal ones.
    by_urgency: Vec<(usize, usize)>,
    /// The partitions that are under-replicated or have no leader.
    pub(crate) unhealthy: usize,
    /// What each broker has.
    pub(crate) shares: BTreeMap<i32, BrokerShare>,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct BrokerShare {
    pub(crate) leaders: usize,
    pub(crate) replicas: usize,
}

pub(crate) fn name_of(topic: &MetadataResponseTopic) -> &str {
    topic.name.as_deref().unwrap_or_default()
}

pub(crate) fn condition_of(partition: &MetadataResponsePartition) -> Condition {
    let has_leader = partition.leader_id >= 0;
    Condition::of(has_leader, partition.isr_nodes.len(), partition.replica_nodes.len())
}

/// Returns the partition with this number.
pub(crate) fn partition_of(
    topic: &MetadataResponseTopic,
    number: i32,
) -> Option<&MetadataResponsePartition> {
    let has_number = |it: &&MetadataResponsePartition| it.partition_index == number;
    let in_its_place = topic.partitions.get(number as usize).filter(has_number);

    in_its_place.or_else(|| topic.partitions.iter().find(has_number))
}

impl Catalog {
    pub(crate) fn new(mut metadata: MetadataResponse) -> Catalog {
        metadata.topics.sort_by(|a, b| a.name.cmp(&b.name));
        let mut ranked = Vec::new();
        let mut shares: BTreeMap<i32, BrokerShare> = BTreeMap::new();

        for (topic_place, topic) in metadata.topics.iter_mut().enumerate() {
            topic.partitions.sort_by_key(|partition| partition.partition_index);

            for (place, partition) in topic.partitions.iter().enumerate() {
                ranked.push((condition_of(partition), topic.is_internal, (topic_place, place)));
                for broker in &partition.replica_nodes {
                    let share = shares.entry(*broker).or_default();
                    share.replicas += 1;
                    share.leaders += usize::from(*broker == partition.leader_id);
                }
            }
        }

        ranked.sort();
        Catalog {
            unhealthy: ranked.partition_point(|(condition, ..)| *condition != Condition::Healthy),
            by_urgency: ranked.into_iter().map(|(.., places)| places).collect(),
            metadata,
            shares,
        }
    }

    /// Returns how long it is current: a second, and 20 more for 50,000 partitions.
    pub(crate) fn life(&self) -> Duration {
        Duration::from_micros(900_000 + 400 * self.partition_count() as u64)
    }

    pub(crate) fn partition_count(&self) -> usize {
        self.by_urgency.len()
    }

    pub(crate) fn topic(&self, name: &str) -> Option<&MetadataResponseTopic> {
        let topics = &self.metadata.topics;
        topics.binary_search_by(|topic| name_of(topic).cmp(name)).ok().map(|at| &topics[at])
    }

    /// Returns all partitions, the unhealthy ones first.
    pub(crate) fn by_urgency(
        &self,
    ) -> impl Iterator<Item = (&MetadataResponseTopic, &MetadataResponsePartition)> {
        self.by_urgency.iter().map(|(topic, partition)| {
            let topic = &self.metadata.topics[*topic];
            (topic, &topic.partitions[*partition])
        })
    }
}
