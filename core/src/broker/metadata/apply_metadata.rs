//! The effects of committed facts on this broker: logs are created and removed, configs and rules
//! are applied.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::coordinators::state_topics::StateTopic;
use crate::broker::door::Effect;
use crate::broker::start::Phase;
use crate::broker::turn::Turn;
use crate::cluster::facts::{ConfigOwner, Fact};
use crate::cluster::image::MetadataImage;
use crate::cluster::producer_ids;
use crate::config::TopicConfig;
use crate::ids::{BrokerId, LogId, TopicId};
use crate::record::check::{Rules, TopicRules};
use crate::security::state::SecurityFact;

impl Cluster {
    fn partition_count(&self, topic: TopicId) -> usize {
        self.controller.image().topic_by_id(topic).map_or(0, |t| t.partitions.len())
    }

    /// Returns whether this run of this broker is meant.
    fn is(&self, broker: BrokerId, run: u64) -> bool {
        broker == self.me && run == self.member.run.0
    }

    /// Publishes the current rules by which connections check record batches, and the quotas.
    pub(crate) fn publish_rules(&mut self, turn: &mut Turn) {
        let image = self.controller.image();
        let by_id: BTreeMap<TopicId, TopicRules> = self
            .topic_configs
            .iter()
            .map(|(id, c)| (*id, c.rules(self.config.validation)))
            .collect();
        let named = by_id
            .iter()
            .filter_map(|(id, rules)| Some((image.topic_by_id(*id)?.name.clone(), rules.clone())));
        let rules = Rules {
            default: self.default_topic_config.rules(self.config.validation),
            topics: named.collect(),
            by_id,
            max_decompressed_bytes: self.config.limits.decompressed_bytes as usize,
            itself: self.itself(),
        };
        turn.out.push(Effect::Rules(Arc::new(rules)));
        turn.out.push(Effect::Quotas(
            Arc::clone(&image.security().quotas),
            self.config.security.quota_window,
        ));
    }

    /// Handles the effects that a fact also has before this broker is ready.
    fn hear(&mut self, turn: &mut Turn, fact: &Fact) {
        self.learn_cluster_from(turn, fact);
        self.learn_endpoints(fact);
        match fact {
            Fact::FeatureLevelRaised { .. } => self.feature_level_changed(turn),
            Fact::QuorumFormed { .. } => self.voters_changed(),
            Fact::LeaseGranted { broker, incarnation, since } if self.is(*broker, *incarnation) => {
                self.member.lease = self.member.lease.max(Some(*since));
            }
            Fact::Security(SecurityFact::QuotaSet(..)) => self.rules_stale = true,
            Fact::TopicCreated { name, .. } => self.topic_changes.changed(Some(name.clone())),
            Fact::TopicDeleted { id } => match self.controller.deleted_name(*id) {
                Some(name) => self.topic_changes.changed(Some(name)),
                None => self.topic_changes.all_changed(),
            },
            Fact::PartitionsAdded { .. } | Fact::GroupConfigured { .. } => {
                self.topic_changes.changed(None)
            }
            Fact::Security(SecurityFact::AclCreated(_) | SecurityFact::AclDeleted(_)) => {
                self.topic_changes.all_changed()
            }
            // This broker is alive, and sends a heartbeat at once.
            Fact::BrokerFenced { broker, incarnation } if self.is(*broker, *incarnation) => {
                self.member.beat_at(turn.now.mono);
            }
            _ => {}
        }
        if matches!(fact, Fact::BrokerUnregistered { broker, incarnation } if self.is(*broker, *incarnation))
        {
            self.was_unregistered(turn);
        }
    }
}

impl Broker {
    /// Applies a committed fact on this broker.
    pub(crate) fn apply_committed(&mut self, turn: &mut Turn, fact: &Fact) {
        self.cluster.hear(turn, fact);
        if !self.logs.is_ready() && !self.cluster.is_alone() {
            return self.start_once_unfenced(turn);
        }
        match fact {
            Fact::ProducerIdsGranted { broker, incarnation, first, end }
                if self.cluster.is(*broker, *incarnation) =>
            {
                self.producer_ids_granted(turn, *first, *end);
            }
            Fact::BrokerStarted { broker, .. } if *broker == self.cluster.me => self.started(turn),
            Fact::BrokerStarted { .. }
            | Fact::QuorumFormed { .. }
            | Fact::LeaderElected { .. }
            | Fact::FeatureLevelRaised { .. }
            | Fact::ProducerIdsGranted { .. } => {}
            Fact::VoterRemoved { .. }
            | Fact::VoterAllowed { .. }
            | Fact::DirectoryMarked { .. } => {}
            Fact::Security(_) | Fact::LeaseGranted { .. } | Fact::GroupConfigured { .. } => {}
            Fact::CompactionWatermarkRaised { .. } => {}
            Fact::TopicCreated { id, name, replicas: r, .. } => {
                self.begin_topic(turn, *id, name, r.len())
            }
            Fact::PartitionsAdded { id, .. } => {
                self.settle_partitions(turn, *id, 0..self.cluster.partition_count(*id));
            }
            Fact::PartitionChanged { topic, partition, .. } => {
                self.settle_partition(turn, LogId { topic: *topic, partition: *partition });
            }
            Fact::TopicDeleted { id } => {
                self.remove_topic(turn, *id, self.cluster.controller.deleted_name(*id))
            }
            Fact::ConfigSet { of: ConfigOwner::Topic(id), .. } => self.reconfigure_topic(*id),
            Fact::ConfigSet { .. } => self.reconfigure(turn),
            Fact::ProducerIdsAllocated { next } => self.producer_ids_allocated(turn, *next),
            Fact::BrokerRegistered { .. }
            | Fact::BrokerFenced { .. }
            | Fact::BrokerUnfenced { .. }
            | Fact::BrokerStopping { .. }
            | Fact::BrokerUnregistered { .. } => self.brokers_changed(turn),
        }
    }

    fn producer_ids_allocated(&mut self, turn: &mut Turn, next: i64) {
        self.producer_ids_granted(turn, next - producer_ids::BLOCK, next);
    }

    fn begin_topic(&mut self, turn: &mut Turn, id: TopicId, name: &str, partitions: usize) {
        self.tell_first_user(turn, name);
        self.reconfigure_topic(id);
        if let Some(topic) = StateTopic::named(name) {
            self.count_shards(topic);
        }
        self.settle_partitions(turn, id, 0..partitions);
    }

    /// Applies all differences after a snapshot has replaced the committed image, in the order in
    /// which the facts would have. `before` is the previous image.
    pub(crate) fn apply_snapshot(&mut self, turn: &mut Turn, before: &MetadataImage) {
        if let Some(cluster) = self.cluster.image().cluster_id().map(str::to_owned) {
            self.cluster.learn_cluster_id(turn, cluster);
        }
        self.cluster.feature_level_changed(turn);
        self.cluster.addresses_stale = true;
        self.cluster.topic_changes.all_changed();
        let was_registered = before
            .brokers()
            .get(&self.cluster.me)
            .is_some_and(|r| self.cluster.is(self.cluster.me, r.incarnation));
        // If another run of this broker is registered, an earlier registration arrived late, and
        // this run registers again.
        if was_registered && !self.cluster.image().brokers().contains_key(&self.cluster.me) {
            self.cluster.was_unregistered(turn);
        }
        if !self.logs.is_ready() {
            return self.start_once_unfenced(turn);
        }
        let image = self.cluster.image();
        let gone = before.topics().filter(|topic| image.topic_by_id(topic.id).is_none());
        let mut gone: Vec<(bool, TopicId)> =
            gone.map(|topic| (StateTopic::named(&topic.name).is_none(), topic.id)).collect();
        // Groups forget the offsets that they committed in a deleted topic. Groups whose own log is
        // deleted go first.
        gone.sort_unstable();
        gone.into_iter().for_each(|(_, id)| {
            self.remove_topic(turn, id, before.topic_by_id(id).map(|topic| topic.name.clone()))
        });
        self.reconfigure(turn);
        self.brokers_changed(turn);
        self.count_replaced_shards(before);
        let all = self.cluster.image().partitions();
        let all: Vec<LogId> =
            all.map(|(topic, partition, _)| LogId { topic: topic.id, partition }).collect();
        all.into_iter().for_each(|log| self.settle_partition(turn, log));
    }

    /// Applies the whole image when this broker is unfenced for the first time, and answers clients
    /// from then on (Kafka: `BrokerServer.startup` awaits `initialUnfenceFuture`). Before that, it
    /// has no cluster to tell clients about, and some clients permanently forget the brokers that a
    /// response does not name.
    fn start_once_unfenced(&mut self, turn: &mut Turn) {
        if matches!(self.logs.phase, Phase::Starting { .. }) && self.cluster.takes_part() {
            self.started(turn);
        }
    }

    fn settle_partitions(
        &mut self,
        turn: &mut Turn,
        topic: TopicId,
        range: std::ops::Range<usize>,
    ) {
        for index in range {
            self.settle_partition(turn, LogId { topic, partition: index as i32 });
        }
    }

    fn remove_topic(&mut self, turn: &mut Turn, id: TopicId, name: Option<String>) {
        for log in self.logs.logs_of(id) {
            self.remove_log(turn, log, "the topic has been deleted");
        }
        self.logs.counters.produced.remove(&id);
        if let Some(active) = &mut self.cluster.active {
            active.compactions.forget(id);
        }
        if self.cluster.topic_configs.remove(&id).is_some() {
            self.cluster.rules_stale = true;
        }
        // A coordinator need not have a replica of the topic. The same decision may have deleted
        // its own topic, too.
        if let Some(name) =
            name.filter(|_| self.cluster.shard_log(StateTopic::GroupOffsets, 0).is_some())
        {
            self.group_topic_deleted(turn, &name);
        }
        if self
            .cluster
            .shard_log(StateTopic::ShareState, 0)
            .is_some_and(|log| !self.logs.logs_of(log.topic).is_empty())
        {
            self.prune_share_state(turn, None);
        }
    }

    /// Applies a change of a topic's configs.
    fn reconfigure_topic(&mut self, id: TopicId) {
        let Some(topic) = self.cluster.image().topic_by_id(id) else { return };
        if topic.configs.is_empty() {
            self.cluster.rules_stale |= self.cluster.topic_configs.remove(&id).is_some();
        } else {
            self.cluster
                .topic_configs
                .insert(id, Arc::new(TopicConfig::resolve(&self.cluster.config, &topic.configs)));
            self.cluster.rules_stale = true;
        }
        self.throttle_changed();
        self.logs.touched.extend(self.logs.logs_of(id));
    }

    /// Applies the broker's configs, and with them those of every topic, when they have changed or
    /// are first known.
    pub(crate) fn reconfigure(&mut self, turn: &mut Turn) {
        let cluster = self.cluster.dynamic_configs(ConfigOwner::Cluster);
        let own = self.cluster.dynamic_configs(ConfigOwner::Broker(self.cluster.me));
        let (config, left_out) = self.cluster.config.altered(&cluster, &own);
        let left_out: BTreeSet<String> = left_out.into_iter().collect();
        left_out.difference(&self.left_out).for_each(|why| turn.warn(why));
        self.left_out = left_out;
        self.cluster.config = config;
        self.cluster.reconfigure_active();
        turn.out.push(Effect::ListenerStores(self.cluster.store_configs(self.cluster.image())));
        self.cluster.default_topic_config = Arc::new(self.cluster.config.topic_defaults().clone());
        let image = self.cluster.image();
        let own = image.topics().filter(|t| !t.configs.is_empty());
        self.cluster.topic_configs = own
            .map(|t| (t.id, Arc::new(TopicConfig::resolve(&self.cluster.config, &t.configs))))
            .collect();
        self.cluster.rules_stale = true;
        self.throttle_changed();
        self.logs.touched.extend(self.logs.partitions.keys());
    }
}
