//! Whether the configs want a partition tiered, copied, or only on disks.

use crate::broker::metadata::state::Metadata;
use crate::cluster::features::FeatureLevel;
use crate::cluster::remote::remote_log::Purpose;
use crate::cluster::topic_names::{TRANSACTION_STATE, is_internal};
use crate::ids::LogId;

/// Returns the purpose that the remote log of a partition should have, if it should have one.
pub(crate) fn wanted(metadata: &Metadata, log: LogId) -> Option<Purpose> {
    let config = &metadata.config().remote;
    let is_tiered = metadata.image().remote().tier(log).is_some();
    if !is_tiered && (!config.has_store || !metadata.has_feature(FeatureLevel::REMOTE_STORAGE)) {
        return None;
    }

    let name = &metadata.image().topic_by_id(log.topic)?.name;
    let tiering = &metadata.topic_config(log.topic).tiering;
    let is_copied = config.upload_interval_ms.is_some() && !tiering.is_copy_disabled;

    // Coordinators read their state from the local log only.
    if tiering.is_enabled && !is_internal(name) {
        Some(Purpose::Tier)
    } else {
        (is_copied && name != TRANSACTION_STATE).then_some(Purpose::Copy)
    }
}

/// Returns whether a partition's records may be deleted only through the metadata: it is tiered, or
/// is about to be.
pub(crate) fn deletes_by_metadata(metadata: &Metadata, log: LogId) -> bool {
    metadata.image().remote().tier(log).is_some() || wanted(metadata, log) == Some(Purpose::Tier)
}
