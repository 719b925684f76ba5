//! The records of the metadata log. Each describes one change of the cluster, and is encoded with
//! postcard after a format byte.

use std::collections::BTreeMap;

use quipu_base::config::broker::RESTORED_AT;
use quipu_base::security::state::SecurityRecord;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset, TopicId};
use quipu_protocol::time::{Instant, Timestamp};
use serde::{Deserialize, Serialize};

use crate::cluster::balancer::state::BalancerRecord;
use crate::cluster::broker_settings::BrokerSettings;
use crate::cluster::features::FeatureLevel;
use crate::cluster::partition::PartitionChange;
use crate::cluster::registered_broker::{DirectoryId, Endpoint, PeerAddress};
use crate::cluster::remote::catalog::RemoteRecord;
use crate::cluster::remote::store_state::StoreChange;

/// The format of an encoded record. Later formats may only add variants at the end.
const FORMAT: u8 = 1;

/// One change of the cluster. It is already decided, so whoever reads it applies it without checks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetadataRecord {
    /// A broker has started as a single broker. It leads its partitions again, in new leader
    /// epochs.
    BrokerStarted {
        /// The broker.
        broker: BrokerId,
        /// The new run of its process, never used twice.
        incarnation: u64,
    },
    /// A topic was created.
    TopicCreated {
        /// Its id.
        id: TopicId,
        /// Its name.
        name: String,
        /// The replicas of each partition, the preferred leader first.
        replicas: Vec<Vec<BrokerId>>,
        /// The configs that were set.
        configs: BTreeMap<String, String>,
    },
    /// Partitions were added to a topic.
    PartitionsAdded {
        /// The topic.
        id: TopicId,
        /// The replicas of each new partition.
        replicas: Vec<Vec<BrokerId>>,
    },
    /// A topic was deleted.
    TopicDeleted {
        /// The topic.
        id: TopicId,
    },
    /// A config was set, or reset to its default if there is no value.
    ConfigSet {
        /// The owner of the config.
        of: ConfigOwner,
        /// Its name.
        name: String,
        /// Its value.
        value: Option<String>,
    },
    /// All producer ids below this one have been allocated to brokers (Kafka: `ProducerIdsRecord`).
    ProducerIdsAllocated {
        /// The next id to allocate.
        next: i64,
    },
    /// A broker has registered. It is fenced until it has read this record (Kafka:
    /// `RegisterBrokerRecord`).
    BrokerRegistered {
        /// The broker.
        broker: BrokerId,
        /// The new run of its process, never used twice.
        incarnation: u64,
        /// The offset in the metadata log where the records of this registration begin.
        at: Offset,
        /// Its data directory.
        directory: DirectoryId,
        /// Its addresses for clients.
        endpoints: Vec<Endpoint>,
        /// Its address for other brokers.
        peer: PeerAddress,
        /// `broker.rack`.
        rack: Option<String>,
    },
    /// A broker was fenced (Kafka: `BrokerRegistrationChangeRecord`, also for the next two).
    BrokerFenced {
        /// The broker.
        broker: BrokerId,
        /// Its run.
        incarnation: u64,
    },
    /// A broker was unfenced.
    BrokerUnfenced {
        /// The broker.
        broker: BrokerId,
        /// Its run.
        incarnation: u64,
    },
    /// A broker has begun its controlled shutdown.
    BrokerStopping {
        /// The broker.
        broker: BrokerId,
        /// Its run.
        incarnation: u64,
    },
    /// A broker was removed from the cluster (Kafka: `UnregisterBrokerRecord`).
    BrokerUnregistered {
        /// The broker.
        broker: BrokerId,
        /// Its run.
        incarnation: u64,
    },
    /// A partition has changed.
    PartitionChanged {
        /// Its topic.
        topic: TopicId,
        /// Its index within the topic.
        partition: i32,
        /// The change.
        change: PartitionChange,
    },
    /// The voters of the quorum from here on. The first such record forms it.
    QuorumFormed {
        /// The cluster's id.
        cluster_id: String,
        /// The voters, each with its data directory (KIP-853).
        voters: BTreeMap<BrokerId, DirectoryId>,
    },
    /// A leader of the metadata log was elected. This is the first record of each epoch (Kafka:
    /// `LeaderChangeMessage`).
    LeaderElected {
        /// The leader.
        leader: BrokerId,
        /// Its epoch.
        epoch: LeaderEpoch,
    },
    /// Producer ids were allocated to one broker (Kafka: `ProducerIdsRecord`).
    ProducerIdsGranted {
        /// The broker.
        broker: BrokerId,
        /// Its run.
        incarnation: u64,
        /// The first id.
        first: i64,
        /// The id after the last.
        end: i64,
    },
    /// The feature level was raised (Kafka: `FeatureLevelRecord` for `metadata.version`).
    FeatureLevelRaised {
        /// The new level.
        level: FeatureLevel,
    },
    /// An operator has removed a broker from the voters of the metadata quorum. `quipu.voters` does
    /// not make it a voter again.
    VoterRemoved {
        /// The broker.
        broker: BrokerId,
    },
    /// An operator has allowed a removed voter to vote again. From feature level 12 on, this records
    /// every voter that an operator adds, so that `quipu.voters` need not name it.
    VoterAllowed {
        /// The broker.
        broker: BrokerId,
    },
    /// A broker has written a mark to its data directory. A copy of the directory without this mark
    /// is out of date.
    DirectoryMarked {
        /// The broker.
        broker: BrokerId,
        /// Its run.
        incarnation: u64,
        /// The mark, never used twice.
        mark: u64,
    },
    /// An ACL, a credential, a quota or a delegation token has changed.
    Security(SecurityRecord),
    /// A broker that reads this has all metadata that was committed before it asked.
    LeaseGranted {
        /// The broker.
        broker: BrokerId,
        /// Its run.
        incarnation: u64,
        /// When it asked, by the clock of that run.
        since: Instant,
    },
    /// The configs of a group were replaced.
    GroupConfigured {
        /// The group, which need not exist.
        group: String,
        /// All that are set.
        configs: BTreeMap<String, String>,
    },
    /// The compaction watermark of a partition was raised.
    CompactionWatermarkRaised {
        /// The partition.
        log: LogId,
        /// The offset below which its replicas have compacted their logs.
        below: Offset,
    },
    /// The configs of a subscription to client metrics were replaced.
    ClientMetricsConfigured {
        /// The subscription.
        name: String,
        /// All that are set. Without any, the subscription is deleted.
        configs: BTreeMap<String, String>,
    },
    /// The state of the balancer has changed.
    Balancer(BalancerRecord),
    /// The catalog of the remote storage has changed.
    Remote(RemoteRecord),
    /// A broker has other settings. A dedicated controller has none.
    SettingsReported(BrokerId, Option<Box<BrokerSettings>>),
    /// The quorum was recovered. All partitions go on in this leader epoch, which no log has reached,
    /// and new ones begin with it.
    LeaderEpochsRaised(LeaderEpoch),
    /// The leader that a comparison has just elected may lack committed records, which a replica
    /// outside of that comparison may have.
    LeaderDoubted(LogId),
    /// The cluster's standing in its remote storage has changed.
    RemoteStore {
        /// The offset in the metadata log where the records of this decision begin.
        at: Offset,
        /// The change.
        change: Box<StoreChange>,
    },
    /// A topic gets no more replicas as brokers join. Without a topic: a restored cluster has as many
    /// voters as its original had.
    Regrown(Option<TopicId>),
    /// The cluster goes on with copies of its directories. Every leader from now on has at least this
    /// leader epoch, which no other history of those directories has used.
    LeaderEpochsSkipped(LeaderEpoch),
    /// A topic gets more replicas as brokers join, up to this number. From feature level 15 on.
    FactorWanted(TopicId, usize),
}

impl From<BalancerRecord> for MetadataRecord {
    fn from(record: BalancerRecord) -> MetadataRecord {
        MetadataRecord::Balancer(record)
    }
}

/// The owner of a config.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ConfigOwner {
    /// A topic.
    Topic(TopicId),
    /// One broker.
    Broker(BrokerId),
    /// All brokers, as their default.
    Cluster,
}

/// The reason why bytes are not a metadata record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MetadataRecordError {
    /// There are no bytes.
    #[error("a metadata record is empty")]
    Empty,
    /// Another version has written the record, in this format.
    #[error("a metadata record has format {0}, this version reads format {FORMAT}")]
    UnknownFormat(u8),
    /// The bytes do not fit their format.
    #[error("a metadata record cannot be read: {0}")]
    Malformed(postcard::Error),
}

impl MetadataRecord {
    /// Returns the record for a change of a partition.
    pub fn partition_changed(log: LogId, change: PartitionChange) -> MetadataRecord {
        MetadataRecord::PartitionChanged { topic: log.topic, partition: log.partition, change }
    }

    /// Returns the record that tells clients that the cluster may have gone back in time.
    pub fn restored_at(now: Timestamp) -> MetadataRecord {
        let value = Some(now.0.max(1).to_string());

        MetadataRecord::ConfigSet { of: ConfigOwner::Cluster, name: RESTORED_AT.into(), value }
    }

    /// Returns whether it changes topics, configs, users or ACLs, which a restore until a time takes from
    /// the manifest of that time.
    pub(super) fn changes_rules(&self) -> bool {
        matches!(
            self,
            MetadataRecord::TopicCreated { .. }
                | MetadataRecord::TopicDeleted { .. }
                | MetadataRecord::ConfigSet { .. }
                | MetadataRecord::SettingsReported(..)
                | MetadataRecord::Security(_)
        )
    }

    /// Encodes the change as the value of a record in the metadata log.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_extend(self, vec![FORMAT]).expect("a record has a postcard form")
    }

    /// Decodes a change from the value of a record in the metadata log.
    pub fn decode(value: &[u8]) -> Result<MetadataRecord, MetadataRecordError> {
        match value.split_first() {
            Some((&FORMAT, body)) => {
                postcard::from_bytes(body).map_err(MetadataRecordError::Malformed)
            }
            Some((format, _)) => Err(MetadataRecordError::UnknownFormat(*format)),
            None => Err(MetadataRecordError::Empty),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_survives_encoding_and_unknown_format_is_refused() {
        let record = MetadataRecord::TopicDeleted { id: TopicId([3; 16]) };
        let mut bytes = record.encode();
        assert_eq!(MetadataRecord::decode(&bytes), Ok(record));
        bytes[0] = 9;
        assert!(MetadataRecord::decode(&bytes).unwrap_err().to_string().contains("format 9"));
        assert!(MetadataRecord::decode(&[FORMAT, 200]).is_err());
    }

    #[test]
    fn records_of_first_version_are_still_readable() {
        let golden = [
            ("01000205", MetadataRecord::BrokerStarted { broker: BrokerId(1), incarnation: 5 }),
            (
                "0104020178010137",
                MetadataRecord::ConfigSet {
                    of: ConfigOwner::Cluster,
                    name: "x".into(),
                    value: Some("7".into()),
                },
            ),
            ("0105d00f", MetadataRecord::ProducerIdsAllocated { next: 1000 }),
        ];

        for (hex, record) in golden {
            let bytes: Vec<u8> = (0..hex.len())
                .step_by(2)
                .map(|i| u8::from_str_radix(&hex[i..i + 2], 16).unwrap())
                .collect();
            assert_eq!(MetadataRecord::decode(&bytes).as_ref(), Ok(&record));
            assert_eq!(record.encode(), bytes);
        }
    }

    #[test]
    fn newer_records_keep_their_encoding() {
        let broker = BrokerId(1);
        let incarnation = 5;
        let records = [
            MetadataRecord::BrokerFenced { broker, incarnation },
            MetadataRecord::BrokerUnfenced { broker, incarnation },
            MetadataRecord::BrokerStopping { broker, incarnation },
            MetadataRecord::BrokerUnregistered { broker, incarnation },
            MetadataRecord::PartitionChanged {
                topic: TopicId([1; 16]),
                partition: 0,
                change: PartitionChange { leader: Some(None), ..PartitionChange::default() },
            },
            MetadataRecord::QuorumFormed {
                cluster_id: "c".into(),
                voters: BTreeMap::from([(broker, [7; 16])]),
            },
            MetadataRecord::LeaderElected { leader: broker, epoch: LeaderEpoch(3) },
            MetadataRecord::ProducerIdsGranted { broker, incarnation, first: 0, end: 1000 },
            MetadataRecord::FeatureLevelRaised { level: FeatureLevel(2) },
            MetadataRecord::VoterRemoved { broker },
            MetadataRecord::VoterAllowed { broker },
        ];

        for (at, record) in records.iter().enumerate() {
            let bytes = record.encode();
            assert_eq!(usize::from(bytes[1]), at + 7, "{record:?}");
            assert_eq!(MetadataRecord::decode(&bytes).as_ref(), Ok(record));
        }
    }
}
