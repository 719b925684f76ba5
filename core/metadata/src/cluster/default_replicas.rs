//! How many replicas a new topic gets, and how many of a partition's must be in sync.

use quipu_base::config::TopicConfig;
use quipu_base::config::describe::{ConfigEntry, show_default};
use quipu_base::config::min_isr::MinIsr;
use quipu_base::config::topic_defaults::{DEFAULT_FACTOR, IN_SYNC, MIN_ISR, REPLICAS};
use quipu_protocol::ids::TopicId;

use crate::cluster::features::FeatureLevel;
use crate::cluster::image::{MetadataImage, Topic};
use crate::cluster::partition::PartitionState;
use crate::cluster::records::MetadataRecord;

/// The level from which on all brokers derive both numbers from the cluster.
pub const DEFAULT_REPLICAS_LEVEL: FeatureLevel = FeatureLevel(15);

/// The replication factor that stands for one replica on each broker, up to [`REPLICAS`].
pub const BY_CLUSTER_SIZE: i16 = -1;

/// The rule for the `min.insync.replicas` of a topic's partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MinIsrRule {
    /// This number, as brokers below [`DEFAULT_REPLICAS_LEVEL`] apply it.
    Fixed(usize),
    /// This number, or all replicas that are not being added if they are fewer.
    Configured(usize),
    /// [`IN_SYNC`] from [`REPLICAS`] replicas on that are not being added, and otherwise 1.
    Default,
}

impl MinIsrRule {
    /// Returns the number that applies to a partition.
    pub fn of_partition(self, state: &PartitionState) -> MinIsr {
        let replicas = state.settled_replicas();

        MinIsr::new(match self {
            MinIsrRule::Configured(number) => number.min(replicas),
            MinIsrRule::Fixed(_) | MinIsrRule::Default => self.for_factor(replicas),
        })
    }

    /// Returns the value of the config for a whole topic: the lowest of its partitions.
    pub fn of_topic(self, topic: &Topic) -> usize {
        let factors = topic.partitions.iter().map(PartitionState::settled_replicas);

        self.for_factor(factors.min().unwrap_or(1))
    }

    /// Returns the value of the config for a replication factor.
    pub fn for_factor(self, replicas: usize) -> usize {
        match self {
            MinIsrRule::Fixed(number) | MinIsrRule::Configured(number) => number,
            MinIsrRule::Default if replicas >= REPLICAS => IN_SYNC,
            MinIsrRule::Default => 1,
        }
    }
}

impl MetadataImage {
    /// Returns the rule for a topic with these configs. Leaders and the controller must agree on it, so
    /// it depends on the feature level.
    pub fn min_isr_rule(&self, config: &TopicConfig) -> MinIsrRule {
        match config.min_insync_replicas {
            Some(number) if self.level >= DEFAULT_REPLICAS_LEVEL => {
                MinIsrRule::Configured(number as usize)
            }
            Some(number) => MinIsrRule::Fixed(number as usize),
            None => self.default_min_isr_rule(),
        }
    }

    /// Returns the rule for a topic without `min.insync.replicas`.
    pub fn default_min_isr_rule(&self) -> MinIsrRule {
        if self.level >= DEFAULT_REPLICAS_LEVEL {
            MinIsrRule::Default
        } else {
            MinIsrRule::Fixed(1)
        }
    }

    /// Returns the replicas that a topic gets now without `default.replication.factor`. A broker that is
    /// down counts.
    pub fn default_factor(&self) -> usize {
        let usable =
            self.brokers.iter().filter(|(id, it)| it.takes_replicas() && !self.is_cordoned(**id));

        usable.take(REPLICAS).count().max(1)
    }

    /// Returns the record that lets a new topic with that factor get more replicas as brokers join.
    pub(super) fn grow_later(&self, topic: TopicId) -> Option<MetadataRecord> {
        let is_short = self.default_factor() < REPLICAS && self.level >= DEFAULT_REPLICAS_LEVEL;

        is_short.then_some(MetadataRecord::FactorWanted(topic, REPLICAS))
    }

    /// Shows both defaults among the configs of a broker.
    pub fn show_default_replicas(&self, entries: &mut [ConfigEntry]) {
        let min_isr = || self.default_min_isr_rule().for_factor(self.default_factor());

        show_default(entries, DEFAULT_FACTOR, || self.default_factor());
        show_default(entries, MIN_ISR, min_isr);
    }

    /// Shows the default of `min.insync.replicas` among the configs of a topic.
    pub fn show_default_min_isr(&self, entries: &mut [ConfigEntry], topic: &Topic) {
        show_default(entries, MIN_ISR, || self.default_min_isr_rule().of_topic(topic));
    }
}

#[cfg(test)]
mod tests {
    use quipu_base::config::BrokerConfig;
    use quipu_protocol::ids::BrokerId;

    use super::*;

    /// Returns the fewest in-sync replicas with which a partition commits.
    fn needed(level: u16, configured: Option<u32>, settled: i32, adding: i32) -> Option<usize> {
        let mut config = BrokerConfig::default().topic_defaults().clone();
        config.min_insync_replicas = configured;

        let replicas = Vec::from_iter((0..settled + adding).map(BrokerId));
        let mut state = PartitionState::new(&replicas, |_| true);
        state.adding = replicas[settled as usize..].to_vec();

        let image = MetadataImage { level: FeatureLevel(level), ..MetadataImage::default() };
        let min_isr = image.min_isr_rule(&config).of_partition(&state);
        (1..=replicas.len()).find(|in_sync| min_isr.check(*in_sync, replicas.len()).is_ok())
    }

    #[test]
    fn two_must_be_in_sync_from_three_replicas_on() {
        assert_eq!([1, 2, 3, 5].map(|count| needed(15, None, count, 0)), [1, 1, 2, 2].map(Some));
    }

    #[test]
    fn replicas_that_are_being_added_do_not_count() {
        assert_eq!(needed(15, None, 2, 1), Some(1));
        assert_eq!(needed(15, None, 3, 1), Some(2));
        assert_eq!(needed(15, Some(2), 1, 2), Some(1));
    }

    #[test]
    fn configured_minimum_wins() {
        assert_eq!(needed(15, Some(1), 3, 0), Some(1));
        assert_eq!(needed(15, Some(2), 2, 0), Some(2));
    }

    #[test]
    fn mixed_releases_keep_the_former_minimum() {
        assert_eq!(needed(14, None, 3, 0), Some(1));
        assert_eq!(needed(14, Some(2), 1, 2), Some(2));
    }
}
