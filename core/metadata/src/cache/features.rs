//! The feature level of the metadata: what it allows, refusing one that this release cannot read,
//! and telling clients of it (KIP-584).

use quipu_base::topic_names;
use quipu_protocol::record::check::Itself;
use quipu_protocol::wire::ErrorCode;

use crate::Metadata;
use crate::cluster::api_error::ApiError;
use crate::cluster::features::FeatureLevel;
use crate::cluster::image::MetadataImage;
use crate::cluster::records::MetadataRecord;

impl Metadata {
    /// Checks that all brokers of the cluster support transactions. Clients retry the error: a new
    /// cluster enables them as soon as its brokers are registered.
    pub fn check_transactions(&self) -> Result<(), ApiError> {
        if self.has_feature(FeatureLevel::TRANSACTIONS) {
            return Ok(());
        }

        let why = format!(
            "transactions need quipu.feature.level {}, which is set once all brokers run a \
             release that has it",
            FeatureLevel::TRANSACTIONS
        );

        Err((ErrorCode::COORDINATOR_NOT_AVAILABLE, why))
    }

    /// Checks the same for the consumer protocol.
    pub fn check_consumer_groups(&self) -> Result<(), ApiError> {
        match self.has_feature(FeatureLevel::CONSUMER_GROUPS) {
            true => Ok(()),
            false => Err((
                ErrorCode::COORDINATOR_NOT_AVAILABLE,
                "Not all brokers support this yet; finish the upgrade first.".into(),
            )),
        }
    }

    /// Checks that a share group may get a dead-letter topic with this name.
    pub fn check_dead_letter_topic(&self, name: &str) -> Result<(), ApiError> {
        let why = if self.has_feature(FeatureLevel::DEAD_LETTERS) {
            topic_names::refuse(name)
        } else {
            Some("Not all brokers support dead-letter topics yet; finish the upgrade first.".into())
        };

        why.map_or(Ok(()), |why| Err((ErrorCode::INVALID_CONFIG, why)))
    }

    /// Checks that this release supports the feature level that a record raises the metadata to.
    pub fn check_feature_level(&self, record: &MetadataRecord) -> Result<(), NewerLevel> {
        match record {
            MetadataRecord::FeatureLevelRaised { level } if *level > self.supports => {
                Err(NewerLevel { level: *level, supported: self.supports })
            }
            _ => Ok(()),
        }
    }

    /// Returns the feature levels that connections report for this broker.
    pub fn itself(&self) -> Itself {
        Itself {
            feature_level: self.image().level().0,
            supported_level: self.supports.0,
            transactions: self.check_transactions().is_ok(),
            kafka_4_4: self.has_feature(FeatureLevel::KAFKA_4_4),
            dead_letters: self.has_feature(FeatureLevel::DEAD_LETTERS),
        }
    }

    /// Returns whether the committed metadata allows a feature.
    pub fn has_feature(&self, level: FeatureLevel) -> bool {
        self.allows(self.image(), level)
    }

    /// Returns the same by the latest decisions, which may not be committed yet.
    pub fn draft_has_feature(&self, level: FeatureLevel) -> bool {
        self.allows(self.draft(), level)
    }

    /// A standalone broker stores no feature level: it has no other broker to wait for.
    fn allows(&self, image: &MetadataImage, level: FeatureLevel) -> bool {
        image.level() >= level || self.is_alone()
    }
}

/// A feature level that only a later release can read.
#[derive(Debug, thiserror::Error)]
#[error(
    "the metadata of this cluster has feature level {level}, but this release supports only \
     levels up to {supported}: start the release that the other brokers run"
)]
pub struct NewerLevel {
    pub(crate) level: FeatureLevel,
    pub(crate) supported: FeatureLevel,
}
