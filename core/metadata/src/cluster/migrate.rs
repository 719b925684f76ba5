//! The reader of the snapshot formats that only earlier releases write.
//!
//! Each format is the one before it with more fields at the end, so an old snapshot becomes a current
//! one by appending empty fields. That happens in memory, wherever the snapshot comes from: the disk,
//! a leader or a manifest. A stored snapshot keeps its bytes until the next one replaces it, because
//! other brokers fetch it in pieces.

use std::borrow::Cow;

use crate::cluster::image::MetadataImage;

/// The format of 0.1.0.
pub(super) const OLDEST_FORMAT: u8 = 3;

/// Converts a snapshot of formats 3 to 9 to format 10. Other bytes come back unchanged.
pub(super) fn snapshot(bytes: &[u8]) -> Cow<'_, [u8]> {
    let Some((&format @ OLDEST_FORMAT..10, body)) = bytes.split_first() else {
        return bytes.into();
    };

    // The fields that each format has added.
    let empty = MetadataImage::default();
    let additions = [
        (
            4,
            postcard::to_stdvec(&(
                empty.level,
                &empty.removed_voters,
                &empty.holders,
                &empty.marks,
            )),
        ),
        (5, postcard::to_stdvec(&(&empty.security, &empty.group_configs))),
        (6, postcard::to_stdvec(&empty.compaction_watermarks)),
        (7, postcard::to_stdvec(&empty.client_metrics)),
        (8, postcard::to_stdvec(&(&empty.balancer, &empty.added_voters))),
        (9, postcard::to_stdvec(&empty.remote)),
        (10, postcard::to_stdvec(&(&empty.safeguards, &empty.remote.store))),
    ];

    let later = additions.into_iter().filter(|(since, _)| *since > format);
    let missing: Vec<u8> =
        later.flat_map(|(_, fields)| fields.expect("an image has a postcard form")).collect();
    [&[10], body, &missing].concat().into()
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset, TopicId};
    use quipu_storage::remote::keys::Owner;

    use super::*;
    use crate::cluster::balancer::state::BalancerRecord;
    use crate::cluster::features::FeatureLevel;
    use crate::cluster::records::{ConfigOwner, MetadataRecord};
    use crate::cluster::remote::catalog::RemoteRecord;

    const TOPIC: TopicId = TopicId([7; 16]);

    /// For each format from 3 on: records that change its last fields, and the bytes of those fields.
    fn formats() -> [(Vec<MetadataRecord>, String); 8] {
        let id = "07".repeat(16);
        let configs = || [("k".to_string(), "v".to_string())].into();
        let topic = MetadataRecord::TopicCreated {
            id: TOPIC,
            name: "a".into(),
            replicas: vec![vec![BrokerId(1)]],
            configs: configs(),
        };
        let config = MetadataRecord::ConfigSet {
            of: ConfigOwner::Cluster,
            name: "x".into(),
            value: Some("7".into()),
        };
        let log = LogId { topic: TOPIC, partition: 0 };

        [
            (
                vec![topic, config, MetadataRecord::ProducerIdsAllocated { next: 1000 }],
                format!(
                    "01{id} {id} 0161 01 0102 0102 00000000 0102 0000 01016b0176 \
                     01 0161{id} 00 00 01020101780137 d00f 00000000"
                ),
            ),
            (
                vec![MetadataRecord::FeatureLevelRaised { level: FeatureLevel(13) }],
                "0d 000000".into(),
            ),
            (
                vec![MetadataRecord::GroupConfigured { group: "g".into(), configs: configs() }],
                "000000000000 01 0167 01016b0176".into(),
            ),
            (
                vec![MetadataRecord::CompactionWatermarkRaised { log, below: Offset(3) }],
                format!("01 {id}00 06"),
            ),
            (
                vec![MetadataRecord::ClientMetricsConfigured {
                    name: "m".into(),
                    configs: configs(),
                }],
                "01 016d 01016b0176".into(),
            ),
            (vec![BalancerRecord::OnByDefault.into()], "010000000000 00".into()),
            (
                vec![MetadataRecord::Remote(RemoteRecord::Identified(Owner {
                    id: TOPIC,
                    generation: 2,
                }))],
                format!("01{id}02 0000 00000000"),
            ),
            (
                vec![MetadataRecord::LeaderEpochsSkipped(LeaderEpoch(11))],
                format!("00 00 000000 00 00 000000 16 d00f {}", "00".repeat(15)),
            ),
        ]
    }

    /// Returns a snapshot of each format with its image.
    fn snapshots() -> Vec<(Vec<u8>, MetadataImage)> {
        let mut image = MetadataImage::default();
        let mut body = Vec::new();
        let mut snapshots = Vec::new();

        for (format, (records, fields)) in (OLDEST_FORMAT..).zip(formats()) {
            let hex = fields.replace(' ', "");
            let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();

            records.iter().for_each(|record| image.apply(record));
            body.extend((0..hex.len()).step_by(2).map(byte));
            snapshots.push(([&[format], &body[..]].concat(), image.clone()));
        }
        snapshots
    }

    #[test]
    fn every_format_gives_the_image_of_its_records() {
        for (bytes, image) in snapshots() {
            assert_eq!(snapshot(&bytes), image.encode(), "format {}", bytes[0]);
            assert_eq!(MetadataImage::decode(&bytes), Ok(image), "format {}", bytes[0]);
        }
    }

    #[test]
    fn appended_fields_do_not_complete_a_truncated_snapshot() {
        for (bytes, _) in snapshots() {
            for length in 0..bytes.len() {
                let decoded = MetadataImage::decode(&bytes[..length]);
                assert!(decoded.is_err(), "format {}, {length} bytes", bytes[0]);
            }
        }
    }
}
