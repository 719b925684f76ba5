//! The effective configs of this broker and of its topics, and the rules that connections get from
//! them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::broker::controller::activation;
use crate::broker::controller::state::ActiveController;
use crate::broker::interface::Effect;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::replication::state::Replication;
use crate::broker::replication::throttled_replicas;
use crate::broker::step_context::StepContext;
use crate::cluster::image::MetadataImage;
use crate::cluster::records::ConfigOwner;
use crate::cluster::topic_names::is_internal;
use crate::config::TopicConfig;
use crate::config::group_protocols::ShareRules;
use crate::config::listener_security::{StoreConfigs, split_store_config};
use crate::config::remote::{AccessKeys, RemoteConfig, UPLOAD_INTERVAL};
use crate::config::{BrokerConfig, Settings, Source};
use crate::ids::TopicId;
use crate::log::roll_and_retention::Retention;
use crate::peer::frame::LARGEST_BATCH;
use crate::peer::message::TopicShape;
use crate::record::check::{NodeIdentity, Rules, TopicRules};

impl Metadata {
    /// Returns the dynamic configs of this broker's stores.
    pub(crate) fn store_configs(&self, image: &MetadataImage) -> StoreConfigs {
        let mut configs = image.dynamic_configs(ConfigOwner::Broker(self.me));

        configs.retain(|name, _| split_store_config(name).is_some());
        configs
    }

    /// Returns the settings that apply by the committed metadata, and why some are ignored.
    pub(crate) fn effective_settings(&self) -> (Settings, Vec<String>) {
        let own = self.dynamic_configs(ConfigOwner::Broker(self.me));
        self.image().effective_settings(&self.config, &own)
    }

    /// Returns whether retention and compaction must leave a topic alone.
    pub(crate) fn is_cleanup_paused(&self, topic: TopicId) -> bool {
        self.config.is_cleanup_paused
            && self.image().topic_by_id(topic).is_some_and(|it| !is_internal(&it.name))
    }

    /// Returns the retention of a topic that is in force. The built-in one waits until all brokers
    /// have reported theirs.
    pub(crate) fn retention(&self, topic: TopicId, trusts_clock: bool) -> Retention {
        if self.is_cleanup_paused(topic) {
            return Retention { age_ms: None, bytes: None };
        }

        let config = self.topic_config(topic);
        let is_set = || {
            let names = ["log.retention.ms", "log.retention.minutes", "log.retention.hours"];

            names.iter().any(|name| self.config.settings().get(name).is_some())
                || self
                    .image()
                    .topic_by_id(topic)
                    .is_some_and(|it| it.configs.contains_key("retention.ms"))
        };
        let age_ms =
            config.retention_ms.filter(|_| trusts_clock && (!self.lacks_defaults || is_set()));

        Retention { age_ms, bytes: config.retention_bytes }
    }

    /// Looks whether all brokers have reported their defaults.
    pub(super) fn count_reported_defaults(&mut self) {
        let image = self.image();
        let reported: usize = image.safeguards().settings.groups().map(|(_, ids)| ids.len()).sum();
        let brokers = image.brokers().values().filter(|it| !it.endpoints.is_empty()).count();

        self.lacks_defaults = !self.config.is_alone() && reported < brokers;
    }

    /// Returns whether all brokers have reported their settings.
    pub(crate) fn has_all_settings(&self) -> bool {
        !self.lacks_defaults
    }

    /// Takes over the cluster's store and upload interval. Its own count too until all are reported.
    pub(super) fn adopt_copy_settings(&mut self) {
        let cluster = &self.images.image().safeguards().settings;
        let own = RemoteConfig::new(self.config.settings());
        let own_interval =
            own.upload_interval_ms.filter(|_| self.lacks_defaults || cluster.is_empty());

        let cluster_has_store = own.has_store || !cluster.store_urls().is_empty();
        let interval = cluster.of_copies(UPLOAD_INTERVAL).or(own_interval);
        let upload_interval_ms = interval.filter(|_| cluster_has_store);
        self.config.remote = RemoteConfig { cluster_has_store, upload_interval_ms, ..own };
    }

    pub(crate) fn default_factor(&self) -> i16 {
        self.config.default_replication_factor
    }

    /// Returns the shape that this broker's configs give a topic on first use.
    pub(crate) fn topic_shape(&self) -> TopicShape {
        TopicShape { partitions: self.config.num_partitions, factor: self.default_factor() }
    }

    /// Publishes the current rules by which connections check record batches, and the quotas, if
    /// they may have changed.
    pub(crate) fn publish_rules(&mut self, cluster_id: Option<&str>, step: &mut StepContext) {
        if !std::mem::take(&mut self.rules_stale) {
            return;
        }

        let image = self.image();
        let by_id: BTreeMap<TopicId, TopicRules> =
            self.topic_configs.iter().map(|(id, config)| (*id, self.topic_rules(config))).collect();
        let named = by_id
            .iter()
            .filter_map(|(id, rules)| Some((image.topic_by_id(*id)?.name.clone(), rules.clone())));

        let limits = &self.config.limits;
        let is_altered = |name| {
            self.config.settings().layers(name).any(|(_, source)| source != Source::StaticBroker)
        };

        let rules = Rules {
            default: self.topic_rules(&self.default_topic_config),
            topics: named.collect(),
            by_id,
            max_decompressed_bytes: self.config.limits.decompressed_bytes as usize,
            max_telemetry_bytes: self.config.limits.telemetry_bytes as usize,
            max_connections: is_altered("max.connections").then_some(limits.connections),
            max_connections_per_ip: is_altered("max.connections.per.ip")
                .then_some(limits.connections_per_ip),
            max_connections_per_ip_overrides: is_altered("max.connections.per.ip.overrides")
                .then(|| limits.connections_per_ip_overrides.clone()),
            itself: self.itself(),
            identity: cluster_id
                .map(|id| NodeIdentity { cluster_id: id.to_owned(), node_id: self.me }),
        };
        step.emit(Effect::Rules(Arc::new(rules)));
        step.emit(Effect::Quotas(
            Arc::clone(&image.security().quotas),
            self.config.security.quota_window,
        ));
    }

    /// Returns the rules of a topic. A cluster accepts no batch that followers could not fetch.
    fn topic_rules(&self, config: &TopicConfig) -> TopicRules {
        let mut rules = config.rules(self.config.validation);

        if !self.is_alone() {
            rules.max_message_bytes = rules.max_message_bytes.min(LARGEST_BATCH);
        }
        rules
    }

    pub(crate) fn share_rules(&self, group: &str) -> ShareRules {
        self.config.groups.consumer.share_rules(self.image().group_configs().get(group))
    }
}

/// Applies a change of a topic's configs.
pub(crate) fn reconfigure_topic(
    metadata: &mut Metadata,
    logs: &mut Logs,
    replication: &mut Replication,
    id: TopicId,
) {
    let Some(topic) = metadata.image().topic_by_id(id) else { return };
    if topic.configs.is_empty() {
        metadata.rules_stale |= metadata.topic_configs.remove(&id).is_some();
    } else {
        metadata
            .topic_configs
            .insert(id, Arc::new(TopicConfig::resolve(metadata.config(), &topic.configs)));
        metadata.rules_stale = true;
    }

    throttled_replicas::throttle_changed(metadata, replication);
    logs.touched.extend(logs.logs_of(id));
}

/// Applies the broker's configs, and with them those of every topic, when they have changed or
/// are first known.
pub(crate) fn reconfigure(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    logs: &mut Logs,
    replication: &mut Replication,
    step: &mut StepContext,
) {
    let (settings, left_out) = metadata.effective_settings();
    let left_out: BTreeSet<String> = left_out.into_iter().collect();
    left_out.difference(&metadata.left_out).for_each(|why| step.warn(why));
    metadata.left_out = left_out;
    metadata.count_reported_defaults();
    metadata.config = BrokerConfig::new(settings);
    metadata.adopt_copy_settings();
    activation::reconfigure_active(metadata, controller);
    step.emit(Effect::ListenerStores(metadata.store_configs(metadata.image())));
    if metadata.config.remote.has_store {
        step.emit(Effect::AccessKeys(AccessKeys::of(metadata.config.settings())));
    }
    metadata.default_topic_config = Arc::new(metadata.config().topic_defaults().clone());

    let image = metadata.image();
    let own = image.topics().filter(|t| !t.configs.is_empty());
    metadata.topic_configs = own
        .map(|t| (t.id, Arc::new(TopicConfig::resolve(metadata.config(), &t.configs))))
        .collect();
    metadata.rules_stale = true;
    throttled_replicas::throttle_changed(metadata, replication);
    logs.touched.extend(logs.partitions.keys());
}
