//! Whether the configs want a partition tiered, copied, or only on disks.

use quipu_base::topic_names::{TRANSACTION_STATE, is_internal};
use quipu_metadata::Metadata;
use quipu_metadata::cluster::remote::remote_log::Purpose;
use quipu_protocol::ids::LogId;

/// Returns the purpose that the remote log of a partition should have, if it should have one.
pub fn wanted(metadata: &Metadata, log: LogId) -> Option<Purpose> {
    let config = &metadata.config().remote;
    let current = metadata.image().remote().log(log).map(|remote| remote.purpose);

    // One broker's lack of a setting ends no copy.
    let stays = current.is_some() && !metadata.has_all_settings();
    if current != Some(Purpose::Tier) && !stays && !config.cluster_has_store {
        return None;
    }

    let name = &metadata.image().topic_by_id(log.topic)?.name;
    let tiering = &metadata.topic_config(log.topic).tiering;
    let has_interval =
        config.upload_interval_ms.is_some() || stays && current == Some(Purpose::Copy);

    // Coordinators read their state from the local log only.
    if tiering.is_enabled && !is_internal(name) {
        Some(Purpose::Tier)
    } else {
        let is_copied = has_interval && !tiering.is_copy_disabled && name != TRANSACTION_STATE;
        is_copied.then_some(Purpose::Copy)
    }
}

/// Returns whether all records of a partition are to be copied within the upload interval.
pub fn is_copied(metadata: &Metadata, log: LogId) -> bool {
    metadata.config().remote.upload_interval_ms.is_some()
        && !metadata.topic_config(log.topic).tiering.is_copy_disabled
        && wanted(metadata, log).is_some()
}

/// Returns whether a partition's records may be deleted only through the metadata: it is tiered, or
/// is about to be.
pub fn deletes_by_metadata(metadata: &Metadata, log: LogId) -> bool {
    metadata.image().remote().tier(log).is_some() || wanted(metadata, log) == Some(Purpose::Tier)
}
