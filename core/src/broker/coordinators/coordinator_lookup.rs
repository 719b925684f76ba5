//! Finding the coordinator of a key, and the topics that a coordinator sees.

use crate::broker::coordinators::state::Coordinators;
use crate::broker::coordinators::state_topic::StateTopic;
use crate::broker::metadata::state::Metadata;
use crate::cluster::image::MetadataImage;
use crate::coordinator::TopicView;
use crate::ids::{BrokerId, LogId};

/// The topics in the metadata.
pub(crate) struct Topics<'a>(pub(crate) &'a MetadataImage);

impl TopicView for Topics<'_> {
    fn partitions(&self, topic: &str) -> Option<i32> {
        self.0.topic(topic).map(|t| t.partitions.len() as i32)
    }
}

/// Returns the broker that coordinates a group or a transactional id, or `None` while there is
/// none.
pub(crate) fn coordinator_of(
    metadata: &Metadata,
    coordinators: &Coordinators,
    topic: StateTopic,
    key: &str,
) -> Option<BrokerId> {
    metadata.image().partition(log_of(metadata, coordinators, topic, key)?)?.leader
}

/// Returns the partition that stores a group or a transactional id, once its topic exists.
pub(crate) fn log_of(
    metadata: &Metadata,
    coordinators: &Coordinators,
    topic: StateTopic,
    key: &str,
) -> Option<LogId> {
    let shard = match topic {
        StateTopic::GroupOffsets => coordinators.groups.shard_of(key),
        StateTopic::ShareState => coordinators.shares.shard_of(key),
        StateTopic::Transactions => coordinators.transactions.shard_of(key),
    };
    metadata.shard_log(topic, shard)
}
