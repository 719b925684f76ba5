//! Finds the elections that give up records: an operator has asked for them, or
//! `unclean.leader.election.enable` has allowed them.
//!
//! The image also calls an election unclean if the last leader has returned without its unsynced
//! records. That election gives up nothing more: the last leader wins it, or a replica that was
//! compared with it.

use std::collections::BTreeMap;

use quipu_protocol::ids::{BrokerId, LogId};

use crate::cluster::image::MetadataImage;
use crate::cluster::partition::{PartitionChange, PartitionState};
use crate::cluster::records::MetadataRecord;

/// Returns the partitions in which a decision forces the election of a broker. `image` precedes it.
pub fn of(broker: BrokerId, image: &MetadataImage, records: &[MetadataRecord]) -> Vec<LogId> {
    let changes = || records.iter().filter_map(partition_change);
    let elects = |change: &PartitionChange| change.leader == Some(Some(broker));

    let elected = changes().filter(|(_, change)| elects(change));
    let mut states: BTreeMap<LogId, PartitionState> =
        elected.filter_map(|(log, _)| Some((log, image.partition(log)?.clone()))).collect();
    let mut forced = Vec::new();

    for (log, change) in changes() {
        let Some(state) = states.get_mut(&log) else { continue };

        if elects(change) && state.is_unclean(change) && !is_vouched_for(broker, image, state) {
            forced.push(log);
        }
        state.apply(change);
    }
    forced
}

/// Returns whether the last leader has returned, and no replica is known to have more than it.
pub(super) fn is_vouched_for(
    elected: BrokerId,
    image: &MetadataImage,
    state: &PartitionState,
) -> bool {
    let has_returned = |last: &BrokerId| *last == elected || image.is_active(*last);

    state.isr.is_empty() && state.elr.is_empty() && state.last_known_elr.iter().any(has_returned)
}

fn partition_change(record: &MetadataRecord) -> Option<(LogId, &PartitionChange)> {
    let MetadataRecord::PartitionChanged { topic, partition, change } = record else { return None };

    Some((LogId { topic: *topic, partition: *partition }, change))
}
