//! The topics and partitions that one request adds. They are counted before any is created, and
//! checked against each other.

use std::collections::BTreeSet;
use std::ops::Range;

use quipu_base::topic_names;
use quipu_protocol::ids::{LogId, TopicId};
use quipu_protocol::wire::error::ErrorCode;

use crate::cluster::api_error::ApiError;
use crate::cluster::balancer::operator_moves;
use crate::cluster::default_replicas::BY_CLUSTER_SIZE;
use crate::cluster::image::{MetadataImage, Topic};
use crate::cluster::partition_memory::PartitionMemory;
use crate::cluster::records::MetadataRecord;
use crate::cluster::topics::{self, NewTopic};

/// The most partitions that one request may add (Kafka:
/// `ReplicationControlManager.MAX_PARTITIONS_PER_BATCH`). A frame has room for the names of many
/// thousand topics; this bounds the partitions that they add up to.
pub const MAX_PARTITIONS: usize = 10_000;

/// The topics and partitions that a request adds, as records.
#[derive(Debug, Default)]
pub struct Additions {
    records: Vec<MetadataRecord>,
    /// The records for the partitions whose replicas the request has chosen, and for the topics that get
    /// more replicas later.
    later: Vec<MetadataRecord>,
    partitions: usize,
    shown: BTreeSet<String>,
    memory: Option<PartitionMemory>,
    /// The partitions of the cluster, once they were counted.
    existing: Option<usize>,
    /// Why the last addition did not fit into the memory, if one did not.
    memory_refusal: Option<String>,
}

impl Additions {
    /// Returns no additions yet. They must fit into this memory.
    pub fn within(memory: Option<PartitionMemory>) -> Additions {
        Additions { memory, ..Additions::default() }
    }

    /// Returns why an addition did not fit into the memory, if one did not.
    pub fn memory_refusal(&self) -> Option<&str> {
        self.memory_refusal.as_deref()
    }

    /// Adds a topic. Returns the record, or why the topic is refused.
    pub fn create(
        &mut self,
        image: &MetadataImage,
        topic: NewTopic,
        id: TopicId,
    ) -> Result<&MetadataRecord, ApiError> {
        let shown = shown(&topic.name);
        if self.shown.contains(&shown) {
            return Err((
                ErrorCode::INVALID_TOPIC_EXCEPTION,
                format!("Topic '{}' collides with another one of this request.", topic.name),
            ));
        }

        let partitions = if topic.assignments.is_empty() {
            topic.partitions
        } else {
            topic.assignments.len() as i32
        };

        self.has_room(partitions)?;
        let assigned = 0..topic.assignments.len();
        let is_by_size = assigned.is_empty() && topic.replication_factor == BY_CLUSTER_SIZE;
        let record = topics::create(image, topic, id)?;
        self.check_memory(image, partitions)?;
        self.pin(image, id, assigned);
        self.later.extend(image.grow_later(id).filter(|_| is_by_size));
        self.shown.insert(shown);
        Ok(self.add(partitions, record))
    }

    /// Adds partitions to a topic until it has `count`. Returns the record, or why they are
    /// refused.
    pub fn grow(
        &mut self,
        image: &MetadataImage,
        topic: &Topic,
        count: i32,
        given: Option<&[Vec<i32>]>,
    ) -> Result<&MetadataRecord, ApiError> {
        let more = count.saturating_sub(topic.partitions.len() as i32);
        self.has_room(more)?;
        let record = topics::grow(image, topic, count, given)?;
        self.check_memory(image, more)?;

        let first = topic.partitions.len();
        self.pin(image, topic.id, first..first + given.map_or(0, <[_]>::len));
        Ok(self.add(more, record))
    }

    /// Returns whether the request adds a topic with this name, or with one that looks the same in
    /// metrics.
    pub fn creates(&self, name: &str) -> bool {
        self.shown.contains(&shown(name))
    }

    /// Returns the records in the order in which they were added.
    pub fn into_records(self) -> Vec<MetadataRecord> {
        self.records.into_iter().chain(self.later).collect()
    }

    fn pin(&mut self, image: &MetadataImage, topic: TopicId, partitions: Range<usize>) {
        let logs = partitions.map(|index| LogId { topic, partition: index as i32 });
        self.later.extend(operator_moves::pin(image, logs.collect()));
    }

    fn has_room(&self, more: i32) -> Result<(), ApiError> {
        // A count that is not positive is refused later, with a message of its own.
        if self.partitions + usize::try_from(more).unwrap_or(0) <= MAX_PARTITIONS {
            return Ok(());
        }

        let why = format!(
            "Excessively large number of partitions per request: more than {MAX_PARTITIONS}. Ask \
             for the rest in further requests."
        );
        Err((ErrorCode::POLICY_VIOLATION, why))
    }

    fn check_memory(&mut self, image: &MetadataImage, more: i32) -> Result<(), ApiError> {
        let Some(memory) = self.memory else { return Ok(()) };
        let existing = *self.existing.get_or_insert_with(|| image.partition_count());
        let new = self.partitions + usize::try_from(more).unwrap_or(0);

        memory.check(existing, new).inspect_err(|(_, why)| self.memory_refusal = Some(why.clone()))
    }

    fn add(&mut self, partitions: i32, record: MetadataRecord) -> &MetadataRecord {
        self.partitions += usize::try_from(partitions).unwrap_or(0);
        self.records.push(record);
        self.records.last().expect("a record was just added")
    }
}

fn shown(name: &str) -> String {
    topic_names::shown_ambiguously(name).unwrap_or_else(|| name.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::image::Configs;
    use quipu_protocol::ids::BrokerId;

    /// An image with one broker.
    fn alone() -> MetadataImage {
        let mut image = MetadataImage::default();
        image.apply(&MetadataRecord::BrokerStarted { broker: BrokerId(1), incarnation: 7 });
        image
    }

    fn add(to: &mut Additions, name: &str, partitions: i32) -> ErrorCode {
        let topic = NewTopic {
            name: name.into(),
            partitions,
            replication_factor: 1,
            assignments: Vec::new(),
            configs: Configs::new(),
        };

        to.create(&alone(), topic, TopicId([7; 16]))
            .map_or_else(|(code, _)| code, |_| ErrorCode::NONE)
    }

    #[test]
    fn a_request_adds_ten_thousand_partitions_and_no_more() {
        let mut additions = Additions::default();
        assert_eq!(add(&mut additions, "a", 9_999), ErrorCode::NONE);
        assert_eq!(add(&mut additions, "b", 2), ErrorCode::POLICY_VIOLATION);
        assert_eq!(add(&mut additions, "b", i32::MAX), ErrorCode::POLICY_VIOLATION);
        assert_eq!(add(&mut additions, "c", 1), ErrorCode::NONE);
        assert_eq!(add(&mut additions, "d", 1), ErrorCode::POLICY_VIOLATION);
        assert_eq!(additions.into_records().len(), 2);
    }

    #[test]
    fn names_that_metrics_show_as_one_collide_in_one_request_too() {
        let mut additions = Additions::default();
        assert_eq!(add(&mut additions, "a.b", 1), ErrorCode::NONE);
        assert_eq!(add(&mut additions, "a_b", 1), ErrorCode::INVALID_TOPIC_EXCEPTION);
        assert_eq!(add(&mut additions, "ab", 1), ErrorCode::NONE);
    }

    #[test]
    fn partitions_that_a_topic_grows_by_count() {
        let mut image = alone();
        let mut made = Additions::default();
        add(&mut made, "t", 5);
        made.into_records().iter().for_each(|record| image.apply(record));

        let topic = image.topic("t").unwrap();
        let mut grown = Additions::default();
        let mut ask = |count| {
            grown
                .grow(&image, topic, count, None)
                .map_or_else(|(code, _)| code, |_| ErrorCode::NONE)
        };

        assert_eq!(ask(10_006), ErrorCode::POLICY_VIOLATION);
        assert_eq!(ask(10_000), ErrorCode::NONE);
        assert_eq!(ask(11), ErrorCode::POLICY_VIOLATION);
    }
}
