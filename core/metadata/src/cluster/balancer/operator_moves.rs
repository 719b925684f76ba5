//! What an operator's own placement means for the balancer: it leaves those partitions alone, and
//! does not refill a broker that they have left empty.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::balancer::reasons::Exclusion;
use quipu_protocol::ids::{BrokerId, LogId};

use crate::cluster::balancer::state::BalancerRecord;
use crate::cluster::features::FeatureLevel;
use crate::cluster::image::MetadataImage;
use crate::cluster::records::MetadataRecord;

/// Returns the record that pins these partitions, unless the broker is standalone and so has no
/// level and no balancer.
pub fn pin(image: &MetadataImage, logs: Vec<LogId>) -> Option<MetadataRecord> {
    let is_needed = !logs.is_empty() && image.level() >= FeatureLevel::OLDEST;
    is_needed.then(|| BalancerRecord::Pinned(logs).into())
}

/// Returns the records for the brokers that an operator's reassignments empty, or fill again.
pub fn exclusions(image: &MetadataImage, changes: &[MetadataRecord]) -> Vec<MetadataRecord> {
    if image.level() < FeatureLevel::OLDEST {
        return Vec::new();
    }

    let mut targets: BTreeMap<LogId, Vec<BrokerId>> = BTreeMap::new();
    let mut emptied = BTreeSet::new();
    for record in changes {
        let MetadataRecord::PartitionChanged { topic, partition, change } = record else {
            continue;
        };
        let log = LogId { topic: *topic, partition: *partition };
        let Some(mut state) = image.partition(log).cloned() else { continue };

        emptied.extend(state.original_replicas());
        state.apply(change);
        targets.insert(log, state.target_replicas());
    }

    let filled: BTreeSet<BrokerId> = targets.values().flatten().copied().collect();
    emptied.retain(|id| !filled.contains(id) && image.balancer().exclusion(*id).is_none());
    emptied.retain(|id| image.brokers().contains_key(id));

    let mut partitions = image.partitions_after(None).filter(|(log, _)| !targets.contains_key(log));
    while !emptied.is_empty()
        && let Some((_, state)) = partitions.next()
    {
        for id in state.target_replicas() {
            emptied.remove(&id);
        }
    }

    let was_emptied = |id: &BrokerId| image.balancer().exclusion(*id) == Some(Exclusion::Emptied);
    let included = filled.into_iter().filter(was_emptied).map(|id| (id, None));
    let excluded = emptied.into_iter().map(|id| (id, Some(Exclusion::Emptied)));

    included.chain(excluded).map(|(id, it)| BalancerRecord::ExclusionSet(id, it).into()).collect()
}
