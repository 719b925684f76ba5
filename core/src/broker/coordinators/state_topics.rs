//! The topics in which coordinators store their state. They are created when a client first needs
//! them.

use crate::broker::cluster::Cluster;
use crate::broker::metadata::replication_factor::{
    OFFSETS_FACTOR, SHARES_FACTOR, TRANSACTIONS_FACTOR,
};
use crate::cluster::api_error::ApiError;
use crate::cluster::creation_limits::Additions;
use crate::cluster::image::{Configs, MetadataImage};
use crate::cluster::topic_names;
use crate::cluster::topics::NewTopic;
use crate::config::topic::validate_topic;
use crate::coordinator::TopicView;
use crate::ids::LogId;
use crate::wire::error::ErrorCode;

/// A topic in which a coordinator stores its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StateTopic {
    /// `__consumer_offsets`, of the group coordinator.
    GroupOffsets,
    /// `__transaction_state`, of the transaction coordinator.
    Transactions,
    /// `__share_group_state`, of the share coordinator.
    ShareState,
}

impl StateTopic {
    /// All topics of coordinators.
    pub(crate) const ALL: [StateTopic; 3] =
        [StateTopic::GroupOffsets, StateTopic::Transactions, StateTopic::ShareState];

    /// Returns the topic with this name, or `None` if no coordinator stores its state there.
    pub(crate) fn named(name: &str) -> Option<StateTopic> {
        StateTopic::ALL.into_iter().find(|topic| topic.name() == name)
    }

    /// Returns the name of the topic.
    pub(crate) fn name(self) -> &'static str {
        match self {
            StateTopic::GroupOffsets => topic_names::GROUP_OFFSETS,
            StateTopic::Transactions => topic_names::TRANSACTION_STATE,
            StateTopic::ShareState => topic_names::SHARE_STATE,
        }
    }

    /// Returns what the topic stores, for messages.
    pub(crate) fn contents(self) -> &'static str {
        match self {
            StateTopic::GroupOffsets => "groups",
            StateTopic::Transactions => "transactional ids",
            StateTopic::ShareState => "share groups",
        }
    }
}

/// The topics in the metadata.
pub(crate) struct Topics<'a>(pub(crate) &'a MetadataImage);

impl TopicView for Topics<'_> {
    fn partitions(&self, topic: &str) -> Option<i32> {
        self.0.topic(topic).map(|t| t.partitions.len() as i32)
    }
}

impl Cluster {
    /// Returns the log of a shard, if its topic exists.
    pub(crate) fn shard_log(&self, topic: StateTopic, shard: i32) -> Option<LogId> {
        let topic = self.controller.image().topic(topic.name())?;
        Some(LogId { topic: topic.id, partition: shard })
    }

    /// Ensures that a coordinator's topic exists or is being created.
    pub(crate) fn need_state_topic(
        &mut self,
        topic: StateTopic,
        additions: &mut Additions,
    ) -> Result<(), ApiError> {
        let name = topic.name();
        if additions.creates(name) || self.controller.draft().topic(name).is_some() {
            return Ok(());
        }
        if self.wants_from_controller(name) {
            return Ok(());
        }
        let new = self.new_state_topic(topic)?;
        self.decide_new(new, additions).map(|_| ())
    }

    fn new_state_topic(&self, topic: StateTopic) -> Result<NewTopic, ApiError> {
        let groups = &self.config.groups;
        let transactions = &self.config.transactions;
        let s = &self.config.groups.share;
        let (partitions, (factor_config, factor), segment_bytes) = match topic {
            StateTopic::GroupOffsets => (
                groups.offsets_partitions,
                (OFFSETS_FACTOR, groups.offsets_replication_factor),
                groups.offsets_segment_bytes,
            ),
            StateTopic::ShareState => {
                (s.partitions, (SHARES_FACTOR, s.replication_factor), s.segment_bytes)
            }
            StateTopic::Transactions => (
                transactions.partitions,
                (TRANSACTIONS_FACTOR, transactions.replication_factor),
                transactions.segment_bytes,
            ),
        };
        let replication_factor = self
            .factor_on_first_use(factor_config, factor)
            .map_err(|(_, why)| (ErrorCode::COORDINATOR_NOT_AVAILABLE, why))?;
        // `segment.bytes` has a lower limit that the configs of these topics do not have. A smaller
        // value would be ignored.
        let segment_bytes = segment_bytes.to_string();
        let is_small = validate_topic("segment.bytes", &segment_bytes).is_err();
        let segment_config = if is_small { "internal.segment.bytes" } else { "segment.bytes" };
        let mut configs = Configs::from([
            ("cleanup.policy".to_string(), "compact".to_string()),
            ("compression.type".to_string(), "producer".to_string()),
            (segment_config.to_string(), segment_bytes),
        ]);
        if topic != StateTopic::GroupOffsets {
            let min_isr =
                if topic == StateTopic::ShareState { s.min_isr } else { transactions.min_isr };
            configs.insert("min.insync.replicas".to_string(), min_isr.to_string());
        }
        let name = topic.name().to_string();
        Ok(NewTopic { name, partitions, replication_factor, assignments: Vec::new(), configs })
    }
}
