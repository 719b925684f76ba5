//! What damaged disks have done to the promises of a run. Each claim asks about the partitions that it depends on.

use quipu_client::TopicPartition;

use super::History;

impl History {
    /// Returns whether a committed record of a partition was left without an intact replica, or the metadata was.
    pub fn is_impaired(&self, partition: &TopicPartition) -> bool {
        self.lost_metadata || self.impaired.contains(partition)
    }

    /// Returns the same for any partition of a topic.
    pub fn is_topic_impaired(&self, topic: &str) -> bool {
        self.lost_metadata || self.impaired.iter().any(|partition| &*partition.topic == topic)
    }

    /// Returns the same for any partition at all.
    pub fn has_losses(&self) -> bool {
        self.lost_metadata || !self.impaired.is_empty()
    }

    /// Records that the records of a partition may be lost from an offset on.
    pub fn excuse_from(&mut self, partition: TopicPartition, from: i64) {
        self.impaired.insert(partition.clone());

        let excused = self.excused.entry(partition).or_insert(from);
        *excused = from.min(*excused);
    }
}
