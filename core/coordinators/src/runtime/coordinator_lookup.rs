//! Finding the coordinator of a key, and the topics that a coordinator sees.

use quipu_metadata::Metadata;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_protocol::ids::{BrokerId, LogId};

use crate::Coordinators;
use crate::coordinator::TopicView;

impl TopicView for MetadataImage {
    fn partitions(&self, topic: &str) -> Option<i32> {
        self.topic(topic).map(|t| t.partitions.len() as i32)
    }
}

impl Coordinators {
    /// Returns the broker that coordinates a group or a transactional id, or `None` while there is
    /// none.
    pub fn coordinator_of(
        &self,
        metadata: &Metadata,
        topic: StateTopic,
        key: &str,
    ) -> Option<BrokerId> {
        metadata.image().partition(self.shard_log_of(metadata, topic, key)?)?.leader
    }

    /// Returns the partition that stores a group or a transactional id, once its topic exists.
    pub fn shard_log_of(&self, metadata: &Metadata, topic: StateTopic, key: &str) -> Option<LogId> {
        let shard = match topic {
            StateTopic::GroupOffsets => self.groups.shard_of(key),
            StateTopic::ShareState => self.share_state.shard_of(key),
            StateTopic::Transactions => self.transactions.shard_of(key),
        };
        metadata.shard_log(topic, shard)
    }
}
