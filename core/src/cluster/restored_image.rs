//! The metadata with which a restored cluster begins: that of a single broker.

use crate::cluster::image::{MetadataImage, Topic};
use crate::cluster::partition::PartitionState;
use crate::cluster::producer_ids::lowest_id;
use crate::cluster::records::{ConfigOwner, MetadataRecord};
use crate::cluster::remote::remote_log::RemoteLog;
use crate::cluster::topic_names::TRANSACTION_STATE;
use crate::ids::{BrokerId, LeaderEpoch, LogId};
use crate::storage::remote::keys::Owner;
use crate::time::Timestamp;

/// How far leader epochs are raised: beyond any that the old cluster may have reached after its last
/// manifest. Consumers then notice that they have read records which were not restored.
const EPOCH_GAP: i32 = 10_000;
/// How far producer ids are raised, for the same reason.
const PRODUCER_ID_GAP: i64 = 1 << 32;

/// The configs that name the old cluster's brokers.
const THROTTLED_REPLICAS: &str = "replication.throttled.replicas";

impl MetadataImage {
    /// Returns the topics that a restore keeps. The state of transactions is not among them: each
    /// one is ended, and its producer gets a new id.
    pub(crate) fn restored_topics(&self) -> impl Iterator<Item = &Topic> {
        self.topics().filter(|topic| topic.name != TRANSACTION_STATE)
    }

    /// Returns the image of a new cluster with the topics, configs and users of this one.
    pub(crate) fn restored(&self, broker: BrokerId, now: Timestamp) -> MetadataImage {
        let mut image = MetadataImage {
            security: self.security.clone(),
            group_configs: self.group_configs.clone(),
            client_metrics: self.client_metrics.clone(),
            next_producer_id: self
                .next_producer_id
                .max(lowest_id(LeaderEpoch(i32::MAX), now))
                .saturating_add(PRODUCER_ID_GAP),
            ..MetadataImage::default()
        };

        // A cluster would take the logs of a broker that it does not know for lost.
        image.apply(&MetadataRecord::BrokerStarted { broker, incarnation: now.0.unsigned_abs() });

        let for_all = self.broker_configs.get_key_value(&ConfigOwner::Cluster);
        image.broker_configs.extend(for_all.map(|(owner, configs)| (*owner, configs.clone())));
        self.restored_topics().for_each(|topic| image.restore_topic(topic, broker));
        image
    }

    /// Lets a restored image go on in the prefix of the old cluster, with these objects.
    pub(crate) fn take_over(&mut self, owner: Owner, logs: Vec<(LogId, RemoteLog)>) {
        self.remote.owner = Some(owner);
        logs.into_iter().for_each(|(log, remote)| self.remote.insert(log, remote));
    }

    fn restore_topic(&mut self, old: &Topic, broker: BrokerId) {
        let mut configs = old.configs.clone();
        configs.retain(|name, _| !name.ends_with(THROTTLED_REPLICAS));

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
