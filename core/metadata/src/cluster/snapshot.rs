//! Snapshots of the metadata image on disk, including the formats of earlier versions.

use std::collections::BTreeMap;

use quipu_base::security::state::SecurityState;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, TopicId};
use serde::{Deserialize, Serialize};

use crate::cluster::balancer::state::BalancerState;
use crate::cluster::features::FeatureLevel;
use crate::cluster::image::{Configs, MetadataImage, Topic};
use crate::cluster::partition::PartitionState;
use crate::cluster::records::ConfigOwner;
use crate::cluster::registered_broker::Registration;
use crate::cluster::remote::catalog::RemoteCatalog;
use crate::cluster::remote::store_state::StoreState;
use crate::cluster::safeguards::Safeguards;

/// Format 9, followed by the safeguards. It is written from feature level 14 on.
const GUARDED: u8 = 10;
/// Format 8, followed by the catalog of the remote storage. It is written only if there is one.
const TIERED: u8 = 9;

/// Format 7, followed by the state of the balancer and the added voters. It is written only if there
/// are any.
const BALANCED: u8 = 8;

/// Format 6, followed by the subscriptions to client metrics. It is written only if there are any.
const SUBSCRIBED: u8 = 7;
/// Format 5, followed by the compaction watermarks. It is written only if there are any.
const COMPACTED: u8 = 6;
/// Format 4, followed by the ACLs, credentials, quotas, tokens and group configs. It is written
/// only if there are any.
const SECURED: u8 = 5;
/// The format for feature level 2 and later.
const FORMAT: u8 = 4;
/// The format for feature level 1. It lacks the last fields. It is still written as long as brokers
/// of that level may read it.
const FIRST_LEVEL: u8 = 3;
/// The first format with replicated partitions, which does not record unclean elections. It is
/// still read.
const SHARED: u8 = 2;
/// The format of single brokers. It is still read.
const ALONE: u8 = 1;

/// An empty map in postcard.
const NO_ENTRIES: &[u8] = &[0];
/// The fields that feature level 2 adds, with their values in an image of level 1, in postcard: the
/// level, no removed voters, no holders, no marks.
const NO_RUNS: &[u8] = &[1, 0, 0, 0];

/// The reason why bytes are not a metadata snapshot.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The snapshot has this unknown format, or is empty.
    #[error("the metadata snapshot has format {0:?}, this version reads {ALONE} to {GUARDED}")]
    UnknownFormat(Option<u8>),
    /// The bytes do not fit their format.
    #[error("the metadata snapshot cannot be read: {0}")]
    Malformed(postcard::Error),
}

impl MetadataImage {
    /// Encodes the image as a snapshot. The same records give the same bytes.
    pub fn encode(&self) -> Vec<u8> {
        self.encode_after(Vec::new())
    }

    /// Appends the snapshot to other bytes.
    pub fn encode_after(&self, before: Vec<u8>) -> Vec<u8> {
        let start = |format: u8| [before, vec![format]].concat();
        let parts = (self, &self.security, &self.group_configs, &self.compaction_watermarks);
        let balanced = (parts, &self.client_metrics, &self.balancer, &self.added_voters);

        let tiered = (balanced, &self.remote);

        // A standalone broker stores no feature level.
        if self.level >= FeatureLevel::SAFEGUARDS
            || self.safeguards != Safeguards::default()
            || self.remote.store != StoreState::default()
        {
            return encode_large(&(tiered, &self.safeguards, &self.remote.store), start(GUARDED));
        }
        if self.remote.owner.is_some() {
            return encode_large(&tiered, start(TIERED));
        }
        if self.balancer != BalancerState::default() || !self.added_voters.is_empty() {
            return postcard::to_extend(&balanced, start(BALANCED))
                .expect("an image has a postcard form");
        }
        if !self.client_metrics.is_empty() {
            return postcard::to_extend(&(parts, &self.client_metrics), start(SUBSCRIBED))
                .expect("an image has a postcard form");
        }

        if !self.compaction_watermarks.is_empty() {
            return postcard::to_extend(&parts, start(COMPACTED))
                .expect("an image has a postcard form");
        }

        if self.security != SecurityState::default() || !self.group_configs.is_empty() {
            return postcard::to_extend(
                &(self, &self.security, &self.group_configs),
                start(SECURED),
            )
            .expect("an image has a postcard form");
        }

        let first_level = self.level == FeatureLevel::FIRST;
        let format = if first_level { FIRST_LEVEL } else { FORMAT };
        let mut bytes =
            postcard::to_extend(self, start(format)).expect("an image has a postcard form");

        if first_level {
            assert!(bytes.ends_with(NO_RUNS), "feature level 1 records no runs");
            bytes.truncate(bytes.len() - NO_RUNS.len());
        }
        bytes
    }

    /// Decodes a snapshot.
    pub fn decode(bytes: &[u8]) -> Result<MetadataImage, SnapshotError> {
        let read = match bytes.split_first() {
            Some((&GUARDED, body)) => decode_balanced(body).and_then(|(image, rest)| {
                let (mut remote, safeguards, store): (RemoteCatalog, _, _) =
                    postcard::from_bytes(rest)?;

                remote.store = store;
                Ok(MetadataImage { remote, safeguards, ..image })
            }),
            Some((&TIERED, body)) => decode_balanced(body).and_then(|(image, rest)| {
                Ok(MetadataImage { remote: postcard::from_bytes(rest)?, ..image })
            }),
            Some((&BALANCED, body)) => decode_balanced(body).map(|(image, _)| image),
            Some((&SUBSCRIBED, body)) => postcard::from_bytes(body).map(
                |(rest, security, group_configs, compaction_watermarks, client_metrics)| {
                    MetadataImage {
                        security,
                        group_configs,
                        compaction_watermarks,
                        client_metrics,
                        ..rest
                    }
                },
            ),
            Some((&COMPACTED, body)) => postcard::from_bytes(body).map(
                |(rest, security, group_configs, compaction_watermarks)| MetadataImage {
                    security,
                    group_configs,
                    compaction_watermarks,
                    ..rest
                },
            ),
            Some((&SECURED, body)) => {
                postcard::from_bytes(body).map(|(rest, security, group_configs)| MetadataImage {
                    security,
                    group_configs,
                    ..rest
                })
            }
            Some((&FORMAT, body)) => postcard::from_bytes(body),
            Some((&FIRST_LEVEL, body)) => postcard::from_bytes(&[body, NO_RUNS].concat()),
            // This format only lacks the map at the end of the next one.
            Some((&SHARED, body)) => postcard::from_bytes(&[body, NO_ENTRIES, NO_RUNS].concat()),
            Some((&ALONE, body)) => postcard::from_bytes(body).map(Alone::into_image),
            other => return Err(SnapshotError::UnknownFormat(other.map(|(format, _)| *format))),
        };

        read.map_err(SnapshotError::Malformed)
    }
}

/// The catalog may take tens of megabytes, and a buffer that doubles would take twice that.
fn encode_large(fields: &impl Serialize, mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.reserve_exact(postcard::experimental::serialized_size(fields).unwrap_or(0));
    postcard::to_extend(fields, bytes).expect("an image has a postcard form")
}

/// Decodes the fields of format 8. Returns the bytes after them, too.
fn decode_balanced(body: &[u8]) -> Result<(MetadataImage, &[u8]), postcard::Error> {
    let (fields, unread) = postcard::take_from_bytes(body)?;
    let (
        rest,
        security,
        group_configs,
        compaction_watermarks,
        client_metrics,
        balancer,
        added_voters,
    ) = fields;

    let image = MetadataImage {
        security,
        group_configs,
        compaction_watermarks,
        client_metrics,
        balancer,
        added_voters,
        ..rest
    };
    Ok((image, unread))
}

/// The image in format 1.
#[derive(Deserialize)]
struct Alone {
    topics: BTreeMap<TopicId, AloneTopic>,
    names: BTreeMap<String, TopicId>,
    shown: BTreeMap<String, String>,
    brokers: BTreeMap<BrokerId, u64>,
    broker_configs: BTreeMap<ConfigOwner, Configs>,
    next_producer_id: i64,
}

#[derive(Deserialize)]
struct AloneTopic {
    id: TopicId,
    name: String,
    partitions: Vec<AlonePartition>,
    configs: Configs,
}

#[derive(Deserialize)]
struct AlonePartition {
    replicas: Vec<BrokerId>,
    isr: Vec<BrokerId>,
    leader: BrokerId,
    leader_epoch: LeaderEpoch,
    partition_epoch: i32,
}

impl Alone {
    fn into_image(self) -> MetadataImage {
        let topics = self.topics.into_iter().map(|(id, topic)| (id, topic.into_topic()));
        let brokers = self.brokers.into_iter().map(|(id, run)| (id, Registration::alone(run)));
        MetadataImage {
            topics: topics.collect(),
            names: self.names,
            shown: self.shown,
            brokers: brokers.collect(),
            broker_configs: self.broker_configs,
            next_producer_id: self.next_producer_id,
            ..MetadataImage::default()
        }
    }
}

impl AloneTopic {
    fn into_topic(self) -> Topic {
        let partitions = self.partitions.into_iter().map(AlonePartition::into_state).collect();
        Topic { id: self.id, name: self.name, partitions, configs: self.configs }
    }
}

impl AlonePartition {
    fn into_state(self) -> PartitionState {
        PartitionState {
            replicas: self.replicas,
            isr: self.isr,
            elr: Vec::new(),
            last_known_elr: Vec::new(),
            adding: Vec::new(),
            removing: Vec::new(),
            leader: Some(self.leader),
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
        }
    }
}

#[cfg(test)]
mod tests {
    use quipu_base::balancer::reasons::{Exclusion, Reason};
    use quipu_base::security::quotas::{Entity, QuotaType, Rate};
    use quipu_base::security::state::SecurityRecord;
    use quipu_protocol::ids::LogId;

    use super::*;
    use crate::cluster::balancer::state::BalancerRecord;
    use crate::cluster::records::MetadataRecord;

    /// A snapshot and the records before it, both as written by the first version.
    const WRITTEN: &str = "0101010101010101010101010101010101010101010101010101010101010101010103612e62020102010202020201020102020202010c726574656e74696f6e2e6d7301310103612e62010101010101010101010101010101010103615f6203612e6201020601020101780137d00f";
    const FACTS: [&str; 6] = [
        "01000205",
        "01010101010101010101010101010101010103612e62020102010200",
        "010400010101010101010101010101010101010c726574656e74696f6e2e6d73010131",
        "0104020178010137",
        "01000206",
        "0105d00f",
    ];

    /// A snapshot of format 7 that has nothing but one subscription.
    const SUBSCRIBED_IMAGE: &str =
        "070000000000000000000001000000000000000000000001016d01076d657472696373012a";

    fn bytes(hex: &str) -> Vec<u8> {
        (0..hex.len()).step_by(2).map(|i| u8::from_str_radix(&hex[i..i + 2], 16).unwrap()).collect()
    }

    #[test]
    fn snapshot_of_first_version_is_still_readable() {
        let mut image = MetadataImage::default();
        FACTS.iter().for_each(|hex| image.apply(&MetadataRecord::decode(&bytes(hex)).unwrap()));
        assert_eq!(MetadataImage::decode(&bytes(WRITTEN)), Ok(image.clone()));
        assert_eq!(image.topic("a.b").unwrap().partitions[1].leader_epoch, LeaderEpoch(1));
        assert_eq!(image.encode()[0], FIRST_LEVEL);
        assert_eq!(MetadataImage::decode(&image.encode()), Ok(image));
    }

    #[test]
    fn a_snapshot_has_the_format_of_the_feature_level() {
        let mut image = MetadataImage::default();
        FACTS.iter().for_each(|hex| image.apply(&MetadataRecord::decode(&bytes(hex)).unwrap()));
        let first = image.encode();
        image.apply(&MetadataRecord::FeatureLevelRaised { level: FeatureLevel(2) });
        image.apply(&MetadataRecord::VoterRemoved { broker: BrokerId(3) });

        let second = image.encode();
        assert_eq!((first[0], second[0]), (FIRST_LEVEL, FORMAT));
        assert_eq!(MetadataImage::decode(&second), Ok(image));
        assert_eq!(MetadataImage::decode(&first).unwrap().level(), FeatureLevel::FIRST);
    }

    #[test]
    fn old_snapshot_gains_security_and_loses_it_again() {
        let mut image = MetadataImage::decode(&bytes(WRITTEN)).unwrap();
        let entity = Entity::parse([("user", None)]).unwrap();
        for (rate, format) in [(Some(Rate(1.5)), SECURED), (None, FIRST_LEVEL)] {
            image.apply(&MetadataRecord::Security(SecurityRecord::QuotaSet(
                entity.clone(),
                QuotaType::Request,
                rate,
            )));

            assert_eq!(
                (image.encode()[0], MetadataImage::decode(&image.encode())),
                (format, Ok(image.clone()))
            );
        }
    }

    #[test]
    fn subscriptions_have_a_frozen_record_and_a_format_of_their_own() {
        let mut image = MetadataImage::default();
        let before = image.encode();

        image.apply(&MetadataRecord::decode(&bytes("0117016d01076d657472696373012a")).unwrap());
        assert_eq!(image.client_metrics()["m"]["metrics"], "*");
        assert_eq!(image.encode(), bytes(SUBSCRIBED_IMAGE));
        assert_eq!(MetadataImage::decode(&image.encode()).as_ref(), Ok(&image));

        let configs = Configs::new();
        image.apply(&MetadataRecord::ClientMetricsConfigured { name: "m".into(), configs });
        assert_eq!(image.encode(), before);
    }

    #[test]
    fn balancer_has_frozen_records_and_a_format_of_its_own() {
        let log = LogId { topic: TopicId([7; 16]), partition: 1 };
        let records = [
            BalancerRecord::OnByDefault,
            BalancerRecord::Applying(true),
            BalancerRecord::Released(None),
            BalancerRecord::Pinned(vec![log]),
            BalancerRecord::MoveStarted(log, Reason::Bytes),
            BalancerRecord::ExclusionSet(BrokerId(2), Some(Exclusion::Emptied)),
        ]
        .map(MetadataRecord::from);

        let mut image = MetadataImage::default();
        image.apply(&MetadataRecord::FeatureLevelRaised { level: FeatureLevel::BALANCER });
        assert_eq!(image.encode()[0], 4);

        records.iter().for_each(|record| image.apply(record));
        image.apply(&MetadataRecord::VoterAllowed { broker: BrokerId(3) });
        assert_eq!(image.encode()[0], 8);
        assert_eq!(MetadataImage::decode(&image.encode()).ok(), Some(image));

        let encoded: Vec<u8> = records.iter().flat_map(MetadataRecord::encode).collect();
        let hex: String = encoded.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(
            hex,
            "0118000118010101180300011802010707070707070707070707070707070702\
             011804070707070707070707070707070707070206011805040102"
        );
    }

    #[test]
    fn safeguards_have_frozen_records_and_a_format_of_their_own() {
        let defaults = [("log.retention.ms".into(), "-1".into())].into();
        let settings = crate::cluster::broker_settings::BrokerSettings {
            defaults,
            inherits: true,
            ..Default::default()
        };
        let records = [
            MetadataRecord::SettingsReported(BrokerId(2), Some(settings.into())),
            MetadataRecord::LeaderEpochsRaised(LeaderEpoch(9)),
            MetadataRecord::LeaderEpochsSkipped(LeaderEpoch(11)),
            MetadataRecord::LeaderDoubted(quipu_protocol::ids::LogId::METADATA),
        ];

        let mut image = MetadataImage::default();
        image.apply(&MetadataRecord::FeatureLevelRaised { level: FeatureLevel::SAFEGUARDS });
        records.iter().for_each(|record| image.apply(record));

        assert_eq!(image.encode()[0], 10);
        assert_eq!(MetadataImage::decode(&image.encode()).ok(), Some(image));

        let hex: String = records
            .iter()
            .flat_map(MetadataRecord::encode)
            .map(|byte| format!("{byte:02x}"))
            .collect();
        assert_eq!(
            hex,
            "011a040101106c6f672e726574656e74696f6e2e6d73022d310100000000011b12\
             011f16011c0000000000000000000000000000000100"
        );
    }

    #[test]
    fn snapshot_without_unclean_elections_is_readable() {
        let mut image = MetadataImage::default();
        FACTS.iter().for_each(|hex| image.apply(&MetadataRecord::decode(&bytes(hex)).unwrap()));
        let mut before = image.encode();
        assert_eq!(before.pop(), Some(0), "the map is the last field");
        before[0] = SHARED;
        assert_eq!(MetadataImage::decode(&before), Ok(image));
    }

    #[test]
    fn unknown_snapshot_format_is_refused() {
        let told = MetadataImage::decode(&[99, 0]).unwrap_err().to_string();
        assert!(told.contains("Some(99)"), "{told}");
        assert!(
            MetadataImage::decode(&[]).is_err() && MetadataImage::decode(&[FORMAT, 200]).is_err()
        );
    }
}
