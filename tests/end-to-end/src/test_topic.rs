//! The topic and the consumer group of a test. Each record's value names the place that the record
//! must have.
//!
//! The value begins with `partition:sequence`. If no record is lost, duplicated or reordered, the
//! sequence number of every record equals its offset. So a single record is enough to notice a
//! fault.

use rdkafka::consumer::{CommitMode, Consumer};
use rdkafka::{Offset, TopicPartitionList};

use crate::kafka::{Admin, PATIENCE, consumer, unique, until};

/// The topic and the group of a test, and how to reach them.
#[derive(Clone, Debug)]
pub struct TestTopic {
    /// The address of one broker as `HOST:PORT`, or several, separated by commas.
    pub bootstrap: String,
    /// The topic, which only this test uses.
    pub topic: String,
    /// The group, which only this test uses.
    pub group: String,
    /// The number of partitions of the topic.
    pub partitions: usize,
}

impl TestTopic {
    /// Creates the topic with this number of partitions and of replicas of each, and commits offset
    /// 0 for the group.
    pub fn open(bootstrap: &str, name: &str, (partitions, replicas): (usize, i32)) -> TestTopic {
        let topic = unique(name);
        let group = unique(&format!("{name}-group"));
        let made =
            Admin::new(bootstrap).create_replicated(&topic, (partitions as i32, replicas), &[]);
        made.expect("a new topic is created");
        let test_topic = TestTopic { bootstrap: bootstrap.to_string(), topic, group, partitions };
        test_topic.place_at_start();
        test_topic
    }

    /// Returns the same topic with another new group, whose committed offsets are 0.
    pub fn for_group(&self, name: &str) -> TestTopic {
        let test_topic = TestTopic { group: unique(name), ..self.clone() };
        test_topic.place_at_start();
        test_topic
    }

    /// Commits offset 0 in every partition. The group then always has a committed offset, and
    /// resuming without one is a fault.
    fn place_at_start(&self) {
        let mut list = TopicPartitionList::new();
        for partition in 0..self.partitions {
            list.add_partition_offset(&self.topic, partition as i32, Offset::Offset(0))
                .expect("an offset can be listed");
        }
        let consumer = consumer(&self.bootstrap, &self.group, &[]);
        // The first commit on a server creates the offsets topic, whose partitions may not have a
        // leader yet.
        until("an empty group's offsets are set", PATIENCE, || {
            consumer.commit(&list, CommitMode::Sync).is_ok()
        });
    }
}

/// Returns the value of a record: the place that it must have, and 200 bytes of filling.
pub fn value(partition: usize, sequence: usize) -> String {
    format!("{partition}:{sequence}:{}", "x".repeat(200))
}

/// The place that a record must have: partition and sequence number.
pub type Place = (usize, usize);

/// Parses the place that a record's value names. Returns `None` if the record was not written by
/// these tests.
pub fn place(value: &[u8]) -> Option<Place> {
    let mut parts = std::str::from_utf8(value).ok()?.split(':');
    let mut part = || parts.next()?.parse().ok();
    Some((part()?, part()?))
}

#[test]
fn record_names_its_partition_and_place() {
    assert_eq!(place(value(3, 4711).as_bytes()), Some((3, 4711)));
    assert_eq!(place(b"3:"), None);
    assert_eq!(place(b"something else"), None);
}
