//! What damaged disks have done to the promises of a run. Each claim asks about the partitions that
//! it depends on.

use quipu_client::TopicPartition;

use super::History;

/// A record that was accepted although a newer epoch of its producer had written to the partition.
#[derive(Clone, Debug)]
pub struct FencedWrite {
    /// The partition.
    pub partition: TopicPartition,
    /// The offset of the first record of the newer epoch.
    pub fenced_at: i64,
    /// A description of the accepted record.
    pub words: String,
}

impl History {
    /// Returns whether the record that fenced an older epoch may be lost, because no intact replica
    /// had it.
    pub fn may_have_lost_fence(&self, write: &FencedWrite) -> bool {
        self.excused.get(&write.partition).is_some_and(|from| *from <= write.fenced_at)
    }

    /// Returns whether a committed record of a partition was left without an intact replica, or the
    /// metadata was.
    pub fn is_impaired(&self, partition: &TopicPartition) -> bool {
        self.lost_metadata || self.impaired.contains(partition)
    }

    /// Returns whether a partition must be readable to its end.
    pub fn must_be_served(&self, partition: &TopicPartition) -> bool {
        !self.is_impaired(partition) || self.backed_up.contains_key(partition)
    }

    /// Returns whether any partition of a topic is impaired.
    pub fn is_topic_impaired(&self, topic: &str) -> bool {
        self.lost_metadata || self.impaired.iter().any(|partition| &*partition.topic == topic)
    }

    /// Returns the same for any partition at all.
    pub fn has_losses(&self) -> bool {
        self.lost_metadata || !self.impaired.is_empty()
    }

    /// Returns the highest start that a partition has had, if lost metadata may have taken it back, or
    /// else 0. The records that were deleted then do not return.
    pub fn forgotten_start(&self, partition: &TopicPartition) -> i64 {
        if !self.lost_metadata {
            return 0;
        }

        let observed = self.trims.iter().filter(|it| it.partition == *partition && !it.is_asked);
        observed.map(|trim| trim.offset).max().unwrap_or(0)
    }

    /// Records that the records of a partition may be lost from an offset on, unless a restored
    /// backup has them.
    pub fn excuse_from(&mut self, partition: TopicPartition, from: i64) {
        let from = from.max(self.backed_up.get(&partition).copied().unwrap_or(0));
        self.impaired.insert(partition.clone());
        self.excused_until.remove(&partition);

        let excused = self.excused.entry(partition).or_insert(from);
        *excused = from.min(*excused);
    }

    /// Records that the only replica of a partition is gone with its disk.
    pub fn excuse_until(&mut self, partition: TopicPartition, now: u64) {
        let has_other_excuse =
            self.excused.contains_key(&partition) && !self.excused_until.contains_key(&partition);

        self.excuse_from(partition.clone(), 0);
        if !has_other_excuse {
            self.excused_until.insert(partition, now);
        }
    }
}
