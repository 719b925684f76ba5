//! The feature level of the metadata: refusing one that this release cannot read, and telling
//! clients of it (KIP-584).

use quipu_protocol::record::check::Itself;

use crate::Metadata;
use crate::cluster::features::FeatureLevel;
use crate::cluster::records::MetadataRecord;

impl Metadata {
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
        Itself { feature_level: self.image().level().0, supported_level: self.supports.0 }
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
