//! Reassignments that make no progress, as their partition's leader sees them.

use std::time::Duration;

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::replica_type::Replica;
use crate::ids::BrokerId;
use crate::replica::Role;
use crate::time::Instant;

/// Returns a replica that the reassignment of a partition led here waits for, and that has copied
/// nothing for `intervals` of the balancer.
pub(crate) fn stalled_replica(
    metadata: &Metadata,
    partition: &Replica,
    now: Instant,
    intervals: u32,
) -> Option<BrokerId> {
    let Role::Leads(leading) = &partition.role else { return None };
    let state = metadata.image().partition(partition.log.id()).filter(|it| it.is_reassigning())?;
    let interval =
        Duration::from_millis(metadata.config().cluster.balancer.interval_ms.unsigned_abs());

    let is_stalled = |id: &BrokerId| leading.stalled_for(now, *id) >= interval * intervals;
    state.target_replicas().into_iter().find(is_stalled)
}
