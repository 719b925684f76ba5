//! The effects of committed records on this broker: logs are created and removed, configs and rules
//! are applied.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::coordinators::state_topics::StateTopic;
use crate::broker::interface::Effect;
use crate::broker::start::Phase;
use crate::broker::step_context::StepContext;
use crate::cluster::image::MetadataImage;
use crate::cluster::producer_ids;
use crate::cluster::records::{ConfigOwner, MetadataRecord};
use crate::config::TopicConfig;
use crate::ids::{BrokerId, LogId, TopicId};
use crate::record::check::{Rules, TopicRules};
use crate::security::state::SecurityRecord;

impl Cluster {
    fn partition_count(&self, topic: TopicId) -> usize {
        self.controller.image().topic_by_id(topic).map_or(0, |t| t.partitions.len())
    }

    /// Returns whether this run of this broker is meant.
    fn is(&self, broker: BrokerId, run: u64) -> bool {
        broker == self.me && run == self.member.run.0
    }

    /// Publishes the current rules by which connections check record batches, and the quotas.
    pub(crate) fn publish_rules(&mut self, step: &mut StepContext) {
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
        step.out.push(Effect::Rules(Arc::new(rules)));
        step.out.push(Effect::Quotas(
            Arc::clone(&image.security().quotas),
            self.config.security.quota_window,
        ));
    }

    /// Handles the effects that a record also has before this broker is ready.
    fn hear(&mut self, step: &mut StepContext, record: &MetadataRecord) {
        self.learn_cluster_from(step, record);
        self.learn_endpoints(record);
        match record {
            MetadataRecord::FeatureLevelRaised { .. } => self.feature_level_changed(step),
            MetadataRecord::QuorumFormed { .. } => self.voters_changed(),
            MetadataRecord::LeaseGranted { broker, incarnation, since }
                if self.is(*broker, *incarnation) =>
            {
                self.member.lease = self.member.lease.max(Some(*since));
            }
            MetadataRecord::Security(SecurityRecord::QuotaSet(..)) => self.rules_stale = true,
            MetadataRecord::TopicCreated { name, .. } => {
                self.topic_changes.changed(Some(name.clone()))
            }
            MetadataRecord::TopicDeleted { id } => match self.controller.deleted_name(*id) {
                Some(name) => self.topic_changes.changed(Some(name)),
                None => self.topic_changes.all_changed(),
            },
            MetadataRecord::PartitionsAdded { .. } | MetadataRecord::GroupConfigured { .. } => {
                self.topic_changes.changed(None)
            }
            MetadataRecord::Security(
                SecurityRecord::AclCreated(_) | SecurityRecord::AclDeleted(_),
            ) => self.topic_changes.all_changed(),
            // This broker is alive, and sends a heartbeat at once.
            MetadataRecord::BrokerFenced { broker, incarnation }
                if self.is(*broker, *incarnation) =>
            {
                self.member.beat_at(step.now.mono);
            }
            _ => {}
        }
        if matches!(record, MetadataRecord::BrokerUnregistered { broker, incarnation } if self.is(*broker, *incarnation))
        {
            self.was_unregistered(step);
        }
    }
}

impl Broker {
    /// Applies a committed record on this broker.
    pub(crate) fn apply_committed(&mut self, step: &mut StepContext, record: &MetadataRecord) {
        self.cluster.hear(step, record);
        if !self.logs.is_ready() && !self.cluster.is_alone() {
            return self.start_once_unfenced(step);
        }
        match record {
            MetadataRecord::ProducerIdsGranted { broker, incarnation, first, end }
                if self.cluster.is(*broker, *incarnation) =>
            {
                self.producer_ids_granted(step, *first, *end);
            }
            MetadataRecord::BrokerStarted { broker, .. } if *broker == self.cluster.me => {
                self.started(step)
            }
            MetadataRecord::BrokerStarted { .. }
            | MetadataRecord::QuorumFormed { .. }
            | MetadataRecord::LeaderElected { .. }
            | MetadataRecord::FeatureLevelRaised { .. }
            | MetadataRecord::ProducerIdsGranted { .. } => {}
            MetadataRecord::VoterRemoved { .. }
            | MetadataRecord::VoterAllowed { .. }
            | MetadataRecord::DirectoryMarked { .. } => {}
            MetadataRecord::Security(_)
            | MetadataRecord::LeaseGranted { .. }
            | MetadataRecord::GroupConfigured { .. } => {}
            MetadataRecord::CompactionWatermarkRaised { .. } => {}
            MetadataRecord::TopicCreated { id, name, replicas: r, .. } => {
                self.begin_topic(step, *id, name, r.len())
            }
            MetadataRecord::PartitionsAdded { id, .. } => {
                self.settle_partitions(step, *id, 0..self.cluster.partition_count(*id));
            }
            MetadataRecord::PartitionChanged { topic, partition, .. } => {
                self.settle_partition(step, LogId { topic: *topic, partition: *partition });
            }
            MetadataRecord::TopicDeleted { id } => {
                self.remove_topic(step, *id, self.cluster.controller.deleted_name(*id))
            }
            MetadataRecord::ConfigSet { of: ConfigOwner::Topic(id), .. } => {
                self.reconfigure_topic(*id)
            }
            MetadataRecord::ConfigSet { .. } => self.reconfigure(step),
            MetadataRecord::ProducerIdsAllocated { next } => {
                self.producer_ids_allocated(step, *next)
            }
            MetadataRecord::BrokerRegistered { .. }
            | MetadataRecord::BrokerFenced { .. }
            | MetadataRecord::BrokerUnfenced { .. }
            | MetadataRecord::BrokerStopping { .. }
            | MetadataRecord::BrokerUnregistered { .. } => self.brokers_changed(step),
        }
    }

    fn producer_ids_allocated(&mut self, step: &mut StepContext, next: i64) {
        self.producer_ids_granted(step, next - producer_ids::BLOCK, next);
    }

    fn begin_topic(&mut self, step: &mut StepContext, id: TopicId, name: &str, partitions: usize) {
        self.tell_first_user(step, name);
        self.reconfigure_topic(id);
        if let Some(topic) = StateTopic::named(name) {
            self.count_shards(topic);
        }
        self.settle_partitions(step, id, 0..partitions);
    }

    /// Applies all differences after a snapshot has replaced the committed image, in the order in
    /// which the records would have. `before` is the previous image.
    pub(crate) fn apply_snapshot(&mut self, step: &mut StepContext, before: &MetadataImage) {
        if let Some(cluster) = self.cluster.image().cluster_id().map(str::to_owned) {
            self.cluster.learn_cluster_id(step, cluster);
        }
        self.cluster.feature_level_changed(step);
        self.cluster.addresses_stale = true;
        self.cluster.topic_changes.all_changed();
        let was_registered = before
            .brokers()
            .get(&self.cluster.me)
            .is_some_and(|r| self.cluster.is(self.cluster.me, r.incarnation));
        // If another run of this broker is registered, an earlier registration arrived late, and
        // this run registers again.
        if was_registered && !self.cluster.image().brokers().contains_key(&self.cluster.me) {
            self.cluster.was_unregistered(step);
        }
        if !self.logs.is_ready() {
            return self.start_once_unfenced(step);
        }
        let image = self.cluster.image();
        let gone = before.topics().filter(|topic| image.topic_by_id(topic.id).is_none());
        let mut gone: Vec<(bool, TopicId)> =
            gone.map(|topic| (StateTopic::named(&topic.name).is_none(), topic.id)).collect();
        // Groups forget the offsets that they committed in a deleted topic. Groups whose own log is
        // deleted go first.
        gone.sort_unstable();
        gone.into_iter().for_each(|(_, id)| {
            self.remove_topic(step, id, before.topic_by_id(id).map(|topic| topic.name.clone()))
        });
        self.reconfigure(step);
        self.brokers_changed(step);
        self.count_replaced_shards(before);
        let all = self.cluster.image().partitions();
        let all: Vec<LogId> =
            all.map(|(topic, partition, _)| LogId { topic: topic.id, partition }).collect();
        all.into_iter().for_each(|log| self.settle_partition(step, log));
    }

    /// Applies the whole image when this broker is unfenced for the first time, and answers clients
    /// from then on (Kafka: `BrokerServer.startup` awaits `initialUnfenceFuture`). Before that, it
    /// has no cluster to tell clients about, and some clients permanently forget the brokers that a
    /// response does not name.
    fn start_once_unfenced(&mut self, step: &mut StepContext) {
        if matches!(self.logs.phase, Phase::Starting { .. }) && self.cluster.takes_part() {
            self.started(step);
        }
    }

    fn settle_partitions(
        &mut self,
        step: &mut StepContext,
        topic: TopicId,
        range: std::ops::Range<usize>,
    ) {
        for index in range {
            self.settle_partition(step, LogId { topic, partition: index as i32 });
        }
    }

    fn remove_topic(&mut self, step: &mut StepContext, id: TopicId, name: Option<String>) {
        for log in self.logs.logs_of(id) {
            self.remove_log(step, log, "the topic has been deleted");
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
            self.group_topic_deleted(step, &name);
        }
        if self
            .cluster
            .shard_log(StateTopic::ShareState, 0)
            .is_some_and(|log| !self.logs.logs_of(log.topic).is_empty())
        {
            self.prune_share_state(step, None);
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
    pub(crate) fn reconfigure(&mut self, step: &mut StepContext) {
        let cluster = self.cluster.dynamic_configs(ConfigOwner::Cluster);
        let own = self.cluster.dynamic_configs(ConfigOwner::Broker(self.cluster.me));
        let (config, left_out) = self.cluster.config.altered(&cluster, &own);
        let left_out: BTreeSet<String> = left_out.into_iter().collect();
        left_out.difference(&self.left_out).for_each(|why| step.warn(why));
        self.left_out = left_out;
        self.cluster.config = config;
        self.cluster.reconfigure_active();
        step.out.push(Effect::ListenerStores(self.cluster.store_configs(self.cluster.image())));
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
