//! The effective configs of this broker and of its topics, and the rules that connections get from
//! them.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_base::config::group_protocols::ShareRules;
use quipu_base::config::listener_security::{StoreConfigs, split_store_config};
use quipu_base::config::remote::{RemoteConfig, UPLOAD_INTERVAL};
use quipu_base::config::{BrokerConfig, Settings, Source, TopicConfig};
use quipu_base::topic_names::is_internal;
use quipu_log::log::roll_and_retention::Retention;
use quipu_protocol::ids::TopicId;
use quipu_protocol::record::check::{NodeIdentity, Rules, TopicRules};
use quipu_protocol::time::DAY_MS;

use crate::Metadata;
use crate::bounds::LARGEST_BATCH;
use crate::cluster::image::{MetadataImage, Topic};
use crate::cluster::records::ConfigOwner;

impl Metadata {
    /// Returns the dynamic configs of this broker's stores.
    pub fn store_configs(&self, image: &MetadataImage) -> StoreConfigs {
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
    pub fn is_cleanup_paused(&self, topic: TopicId) -> bool {
        self.config.is_cleanup_paused
            && self.image().topic_by_id(topic).is_some_and(|it| !is_internal(&it.name))
    }

    /// Returns the retention of a topic that is in force. The built-in one waits until all brokers
    /// have reported theirs. One that the topic only inherits keeps what was just written, since
    /// nobody has chosen it with the timestamps of this topic in mind.
    pub fn retention(&self, topic: TopicId, trusts_clock: bool) -> Retention {
        if self.is_cleanup_paused(topic) {
            return Retention::default();
        }

        let config = self.topic_config(topic);
        let is_own = self
            .image()
            .topic_by_id(topic)
            .is_some_and(|it| it.configs.contains_key("retention.ms"));
        let is_set = || {
            let names = ["log.retention.ms", "log.retention.minutes", "log.retention.hours"];

            is_own || names.iter().any(|name| self.config.settings().get(name).is_some())
        };
        let age_ms =
            config.retention_ms.filter(|_| trusts_clock && (!self.lacks_defaults || is_set()));
        let stay_ms = age_ms.filter(|_| !is_own).map(|ms| ms.min(DAY_MS));

        Retention { age_ms, bytes: config.retention_bytes, stay_ms, ..Retention::default() }
    }

    /// Applies the broker's configs, and with them those of every topic. Returns the new warnings about
    /// altered configs that are ignored, and about remembered ones.
    pub(crate) fn reconfigure(&mut self) -> Vec<String> {
        let (settings, mut left_out) = self.effective_settings();
        left_out.extend(self.image().describe_remembered(self.me, &settings));
        let before = std::mem::replace(&mut self.left_out, left_out.into_iter().collect());

        self.count_reported_defaults();
        self.config = BrokerConfig::new(settings);
        self.adopt_copy_settings();

        let resolve = |topic: &Topic| {
            (topic.id, Arc::new(TopicConfig::resolve(&self.config, &topic.configs)))
        };
        let own = self.images.image().topics().filter(|topic| !topic.configs.is_empty());
        self.topic_configs = own.map(resolve).collect();
        self.default_topic_config = Arc::new(self.config.topic_defaults().clone());
        self.rules_stale = true;

        self.left_out.difference(&before).cloned().collect()
    }

    /// Applies the configs of a topic that is new, altered or deleted.
    pub(crate) fn reconfigure_topic(&mut self, id: TopicId) {
        match self.images.image().topic_by_id(id).filter(|topic| !topic.configs.is_empty()) {
            Some(topic) => {
                let config = TopicConfig::resolve(&self.config, &topic.configs);
                self.topic_configs.insert(id, Arc::new(config));
                self.rules_stale = true;
            }
            None => self.rules_stale |= self.topic_configs.remove(&id).is_some(),
        }
    }

    /// Follows the settings that the brokers have reported. Returns whether they change this broker's.
    pub(crate) fn adopt_reported_settings(&mut self) -> bool {
        if self.lacks_defaults {
            self.count_reported_defaults();
        }
        self.adopt_copy_settings();

        self.is_ready() && self.effective_settings().0 != *self.config.settings()
    }

    /// Looks whether all brokers have reported their defaults.
    pub(crate) fn count_reported_defaults(&mut self) {
        let image = self.image();
        let reported: usize = image.safeguards().settings.groups().map(|(_, ids)| ids.len()).sum();
        let brokers = image.brokers().values().filter(|it| !it.endpoints.is_empty()).count();

        self.lacks_defaults = !self.config.is_alone() && reported < brokers;
    }

    /// Returns whether all brokers have reported their settings.
    pub fn has_all_settings(&self) -> bool {
        !self.lacks_defaults
    }

    /// Takes over the cluster's store and upload interval. Its own count too until all are reported.
    pub(crate) fn adopt_copy_settings(&mut self) {
        let cluster = &self.images.image().safeguards().settings;
        let own = RemoteConfig::new(self.config.settings());
        let own_interval =
            own.upload_interval_ms.filter(|_| self.lacks_defaults || cluster.is_empty());

        let cluster_has_store = own.has_store || !cluster.store_urls().is_empty();
        let interval = cluster.of_copies(UPLOAD_INTERVAL).or(own_interval);
        let upload_interval_ms = interval.filter(|_| cluster_has_store);
        self.config.remote = RemoteConfig { cluster_has_store, upload_interval_ms, ..own };
    }

    /// Returns the rules by which connections check record batches, if they or the quotas may have
    /// changed since the last call.
    pub fn take_changed_rules(&mut self, cluster_id: Option<&str>) -> Option<Rules> {
        std::mem::take(&mut self.rules_stale).then(|| self.rules(cluster_id))
    }

    /// Has the rules for connections published at the end of the step.
    pub fn republish_rules(&mut self) {
        self.rules_stale = true;
    }

    fn rules(&self, cluster_id: Option<&str>) -> Rules {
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

        Rules {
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
        }
    }

    /// Returns the rules of a topic. A cluster accepts no batch that followers could not fetch.
    fn topic_rules(&self, config: &TopicConfig) -> TopicRules {
        let mut rules = config.rules(self.config.validation);

        if !self.is_alone() {
            rules.max_message_bytes = rules.max_message_bytes.min(LARGEST_BATCH);
        }
        rules
    }

    /// Returns the effective configs of a share group.
    pub fn share_rules(&self, group: &str) -> ShareRules {
        self.config.groups.consumer.share_rules(self.image().group_configs().get(group))
    }
}
