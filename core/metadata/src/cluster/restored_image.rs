//! The metadata with which a restored cluster begins: that of a single broker.

use std::collections::BTreeMap;

use quipu_base::config::broker::RESTORED_AT;
use quipu_base::config::broker_table::broker_def;
use quipu_base::config::remote::{ACCESS_KEYS, UPLOAD_INTERVAL};
use quipu_base::config::{BrokerConfig, ConfigDef, Settings, topic_defaults};
use quipu_base::topic_names::TRANSACTION_STATE;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId};
use quipu_protocol::time::Timestamp;
use quipu_storage::remote::keys::{ManifestId, Owner};

use crate::cluster::balancer::state::BalancerRecord;
use crate::cluster::broker_settings::AuthorizerMode;
use crate::cluster::image::{Configs, MetadataImage, Topic};
use crate::cluster::partition::PartitionState;
use crate::cluster::producer_ids::first_id_of;
use crate::cluster::records::{ConfigOwner, MetadataRecord};
use crate::cluster::remote::remote_log::RemoteLog;

/// How far leader epochs are raised: beyond any that the old cluster may have reached after its last
/// manifest. Consumers then notice that they have read records which were not restored.
const EPOCH_GAP: i32 = 10_000;
/// How far producer ids are raised, for the same reason.
const PRODUCER_ID_GAP: i64 = 1 << 32;

/// The configs that name the old cluster's brokers.
const THROTTLED_REPLICAS: &str = "replication.throttled.replicas";

impl Topic {
    /// Returns the configs that a restore keeps.
    pub fn restored_configs(&self) -> Configs {
        let mut configs = self.configs.clone();

        configs.retain(|name, _| !name.ends_with(THROTTLED_REPLICAS));
        configs
    }
}

impl MetadataImage {
    /// Returns the topics that a restore keeps. The state of transactions is not among them: each
    /// one is ended, and its producer gets a new id.
    pub fn restored_topics(&self) -> impl Iterator<Item = &Topic> {
        self.topics().filter(|topic| topic.name != TRANSACTION_STATE)
    }

    /// Returns whether it has the settings of its brokers, as from feature level 14 on.
    pub fn has_settings(&self) -> bool {
        !self.safeguards.settings.is_empty()
    }

    /// Returns a config with the defaults for topics that were in effect.
    pub fn restored_config(&self) -> BrokerConfig {
        let mut settings = Settings::new();
        for (name, value) in self.defaults_in_effect() {
            // A value that this release refuses has no effect on a broker either.
            let _ = settings.set(&name, &value);
        }

        settings.set_dynamic(&self.dynamic_configs(ConfigOwner::Cluster), &BTreeMap::new());
        BrokerConfig::new(settings)
    }

    /// Appends the snapshot for a manifest to other bytes. Of the brokers' configs, it has only those
    /// that a restore uses.
    pub fn encode_for_manifest(&self, before: Vec<u8>) -> Vec<u8> {
        if !self.has_private_configs() {
            return self.encode_after(before);
        }

        let mut image = self.clone();
        for (owner, configs) in &mut image.broker_configs {
            configs.retain(|name, _| is_restored(*owner, name));
        }
        image.encode_after(before)
    }

    /// Returns whether brokers have configs that do not belong in a manifest, such as secrets.
    pub fn has_private_configs(&self) -> bool {
        let mut all = self.broker_configs.iter();

        all.any(|(owner, configs)| configs.keys().any(|name| !is_restored(*owner, name)))
    }

    /// Returns the image of a new cluster with the configs and users of this one, and with these of its
    /// topics. `interval_ms` is the upload interval of the manifest, or 0.
    pub fn restored(
        &self,
        topics: &[&Topic],
        broker: BrokerId,
        interval_ms: i64,
        now: Timestamp,
    ) -> MetadataImage {
        let mut image = MetadataImage {
            security: self.security.clone(),
            group_configs: self.group_configs.clone(),
            client_metrics: self.client_metrics.clone(),
            next_producer_id: self
                .next_producer_id
                .max(first_id_of(now))
                .saturating_add(PRODUCER_ID_GAP),
            ..MetadataImage::default()
        };

        // A cluster would take the logs of a broker that it does not know for lost.
        image.apply(&MetadataRecord::BrokerStarted { broker, incarnation: now.0.unsigned_abs() });

        let for_all = self.broker_configs.get_key_value(&ConfigOwner::Cluster);
        image.broker_configs.extend(for_all.map(|(owner, configs)| (*owner, configs.clone())));
        image.apply(&MetadataRecord::restored_at(now));
        topics.iter().for_each(|topic| image.restore_topic(topic, broker));

        let mut copies = self.safeguards.settings.copies.clone();
        copies.extend((interval_ms > 0).then(|| (UPLOAD_INTERVAL.to_owned(), interval_ms)));
        image.safeguards.settings =
            self.safeguards.settings.restored(broker, self.defaults_in_effect(), copies);

        // The old brokers may have had a longer retention in their files.
        if !self.has_settings() {
            image.pause_cleanup();
        }

        let voters = self.voters.len().max(self.safeguards.regrowth.voters);
        image.safeguards.regrowth.is_restored = true;
        image.safeguards.regrowth.voters = if voters > 1 { voters } else { 0 };
        if self.former_size() > 1 {
            image.apply(&BalancerRecord::OnByDefault.into());
        }

        for topic in topics {
            let factor = self.factor_of(topic);
            image.safeguards.regrowth.factors.extend((factor > 1).then_some((topic.id, factor)));
        }
        image
    }

    /// Describes the authorizer and the listeners of a broker, if they protect anything.
    pub fn former_protections(&self) -> Vec<String> {
        let mut all = self.safeguards.settings.groups().map(|(settings, _)| settings);
        let closed = all.find(|it| {
            it.authorizer != AuthorizerMode::Off
                || it.listeners.values().any(|protocol| protocol != "PLAINTEXT")
        });

        let Some(settings) = closed else { return Vec::new() };

        let [(config, authorizer), ..] = settings.protections();
        let listeners = settings
            .listeners
            .iter()
            .map(|(name, protocol)| format!("the listener \"{name}\" had the protocol {protocol}"));

        std::iter::once(format!("{config} was {authorizer}")).chain(listeners).collect()
    }

    /// Returns whether it has other users or ACLs than an earlier image, or other configs for its topics.
    pub fn differs_in_rules(&self, earlier: &MetadataImage) -> bool {
        let differs = |old: &Topic| {
            self.topic(&old.name).is_some_and(|it| it.id != old.id || it.configs != old.configs)
        };

        self.security != earlier.security
            || self.defaults_in_effect() != earlier.defaults_in_effect()
            || earlier.topics().any(differs)
    }

    /// Pauses retention and compaction in a restored image.
    pub fn pause_cleanup(&mut self) {
        let name = "quipu.cleanup.paused".into();
        let value = Some("true".into());

        self.apply(&MetadataRecord::ConfigSet { of: ConfigOwner::Cluster, name, value });
    }

    /// Returns the number of brokers that a restored cluster needs to be as safe as this one.
    pub fn former_size(&self) -> usize {
        let voters = self.voters.len().max(self.safeguards.regrowth.voters);

        self.topics().map(|topic| self.factor_of(topic)).fold(voters.max(1), usize::max)
    }

    /// Lets a restored image go on in the prefix of the old cluster, with these objects of its manifest.
    pub fn take_over(
        &mut self,
        old: &MetadataImage,
        owner: Owner,
        manifest: ManifestId,
        logs: Vec<(LogId, RemoteLog)>,
    ) {
        self.remote = old.remote.taken_over(owner, manifest, logs);
    }

    /// Returns the replication factor that a topic has, or is still to get back.
    pub fn factor_of(&self, topic: &Topic) -> usize {
        let wanted = self.safeguards.regrowth.factors.get(&topic.id).copied();
        let factors = topic.partitions.iter().map(|state| state.target_replicas().len());

        factors.chain(wanted).max().unwrap_or(1)
    }

    fn restore_topic(&mut self, old: &Topic, broker: BrokerId) {
        let configs = old.restored_configs();
        let id = old.id;
        let name = old.name.clone();
        self.apply(&MetadataRecord::TopicCreated { id, name, replicas: Vec::new(), configs });

        let restored = |old: &PartitionState| PartitionState {
            leader_epoch: LeaderEpoch(old.leader_epoch.0.saturating_add(EPOCH_GAP)),
            ..PartitionState::new(&[broker], |_| true)
        };
        self.topics
            .entry(id)
            .and_modify(|topic| topic.partitions = old.partitions.iter().map(restored).collect());
    }
}

/// Returns whether a restore uses a dynamic config. Those of one broker count only as defaults for
/// topics. An unknown config may be a secret, as those of listeners are.
fn is_restored(owner: ConfigOwner, name: &str) -> bool {
    let has_name =
        |def: &ConfigDef| def.name == name || def.synonyms.iter().any(|it| it.name == name);

    match owner {
        ConfigOwner::Cluster => {
            let is_public = broker_def(name).is_some_and(|def| !def.is_sensitive());
            name == RESTORED_AT || is_public && !ACCESS_KEYS.contains(&name)
        }
        _ => topic_defaults::all().any(has_name),
    }
}

#[test]
fn manifest_has_only_the_configs_that_a_restore_uses() {
    let one = ConfigOwner::Broker(BrokerId(1));
    let kept = [(one, "log.retention.ms"), (ConfigOwner::Cluster, "max.connections")];
    let private = [
        (one, "listener.name.ssl.ssl.keystore.key"),
        (one, "ssl.keystore.location"),
        (ConfigOwner::Cluster, "listener.name.sasl.plain.sasl.jaas.config"),
        (ConfigOwner::Cluster, "ssl.key.password"),
        (ConfigOwner::Cluster, ACCESS_KEYS[0]),
    ];
    let with = |configs: &[(ConfigOwner, &str)]| {
        let mut image = MetadataImage::default();
        for (of, name) in configs {
            let value = Some("7".into());
            image.apply(&MetadataRecord::ConfigSet { of: *of, name: (*name).into(), value });
        }
        image
    };

    let manifest = with(&[&kept[..], &private].concat()).encode_for_manifest(Vec::new());
    assert_eq!(MetadataImage::decode(&manifest), Ok(with(&kept)));
}
