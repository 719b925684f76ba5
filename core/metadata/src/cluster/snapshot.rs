//! Snapshots of the metadata image: a format byte, and then the image in postcard.

use crate::cluster::image::MetadataImage;
use crate::cluster::migrate::{self, OLDEST_FORMAT};

/// The format of a snapshot: the fields of the image, and then the state of the remote store.
const FORMAT: u8 = 10;

/// The reason why bytes are not a metadata snapshot.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The snapshot has this unknown format, or is empty.
    #[error(
        "the metadata snapshot has format {0:?}, this version reads {OLDEST_FORMAT} to {FORMAT}"
    )]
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
    pub fn encode_after(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        let fields = (FORMAT, self, &self.remote.store);

        // The catalog may take tens of megabytes, and a buffer that doubles would take twice that.
        bytes.reserve_exact(postcard::experimental::serialized_size(&fields).unwrap_or(0));
        postcard::to_extend(&fields, bytes).expect("an image has a postcard form")
    }

    /// Decodes a snapshot.
    pub fn decode(bytes: &[u8]) -> Result<MetadataImage, SnapshotError> {
        let snapshot = migrate::snapshot(bytes);
        let Some((&FORMAT, body)) = snapshot.split_first() else {
            return Err(SnapshotError::UnknownFormat(bytes.first().copied()));
        };

        let (mut image, store): (MetadataImage, _) =
            postcard::from_bytes(body).map_err(SnapshotError::Malformed)?;
        image.remote.store = store;
        Ok(image)
    }
}

#[cfg(test)]
mod tests {
    use quipu_base::balancer::reasons::{Exclusion, Reason};
    use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, TopicId};

    use super::*;
    use crate::cluster::balancer::state::BalancerRecord;
    use crate::cluster::records::MetadataRecord;

    fn bytes(hex: &str) -> Vec<u8> {
        (0..hex.len()).step_by(2).map(|i| u8::from_str_radix(&hex[i..i + 2], 16).unwrap()).collect()
    }

    #[test]
    fn subscriptions_have_a_frozen_record() {
        let mut image = MetadataImage::default();

        image.apply(&MetadataRecord::decode(&bytes("0117016d01076d657472696373012a")).unwrap());
        assert_eq!(image.client_metrics()["m"]["metrics"], "*");
        assert_eq!(MetadataImage::decode(&image.encode()).as_ref(), Ok(&image));

        let configs = Default::default();
        image.apply(&MetadataRecord::ClientMetricsConfigured { name: "m".into(), configs });
        assert_eq!(image, MetadataImage::default());
    }

    #[test]
    fn balancer_has_frozen_records() {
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
        records.iter().for_each(|record| image.apply(record));
        image.apply(&MetadataRecord::VoterAllowed { broker: BrokerId(3) });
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
    fn safeguards_have_frozen_records() {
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
            MetadataRecord::LeaderDoubted(LogId::METADATA),
        ];

        let mut image = MetadataImage::default();
        records.iter().for_each(|record| image.apply(record));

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
    fn wanted_factor_has_a_frozen_record() {
        let record = MetadataRecord::FactorWanted(TopicId([7; 16]), 3);

        assert_eq!(record.encode(), bytes("01200707070707070707070707070707070703"));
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
