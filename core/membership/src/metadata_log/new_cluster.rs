//! The quick start of brokers that are told to form a new cluster (`--new-cluster`).
//!
//! No older cluster has to be waited for. So the first voter stands for election at once, and
//! heartbeats follow each other closely until their broker is active and has its vote.

use quipu_metadata::Metadata;
use quipu_metadata::quorum::{Quorum, Voters};
use quipu_protocol::time::Instant;

use crate::metadata_log::MetadataLog;

/// The most early heartbeats, and the milliseconds between two.
const EARLY_BEATS: u8 = 250;
const EARLY_BEAT_MS: i64 = 4;

/// Prepares the quick start, if this broker forms a new cluster.
pub(crate) fn begin(
    metadata: &Metadata,
    metadata_log: &mut MetadataLog,
    quorum: &mut Quorum,
    now: Instant,
) {
    if !metadata_log.options.new_cluster || !matches!(quorum.voters(), Voters::Forming(_)) {
        return;
    }

    metadata_log.early_beats = EARLY_BEATS;
    stand_if_first(metadata, quorum, now);
}

/// Notes a heartbeat. Returns the milliseconds until the next one.
pub(crate) fn beat(metadata: &Metadata, metadata_log: &mut MetadataLog, now: Instant) -> i64 {
    let usual = metadata.config().cluster.heartbeat_ms;
    let me = metadata.me();
    let has_arrived =
        || metadata.image().is_active(me) && metadata.image().voters().contains_key(&me);

    if metadata_log.early_beats == 0 || has_arrived() {
        metadata_log.early_beats = 0;
        return usual;
    }

    metadata_log.early_beats -= 1;

    // A broker that has not read its metadata log yet drops a request for its vote.
    let beats = EARLY_BEATS - metadata_log.early_beats;
    if let Some(quorum) =
        metadata_log.quorum.as_mut().filter(|_| beats > 1 && beats.is_power_of_two())
    {
        stand_if_first(metadata, quorum, now);
    }
    usual.min(EARLY_BEAT_MS)
}

fn stand_if_first(metadata: &Metadata, quorum: &mut Quorum, now: Instant) {
    if quorum.voters().nodes().min() == Some(metadata.me()) {
        quorum.stand_at(now);
    }
}
