//! Partition reassignments: start, change, cancel and list them (KIP-455; Kafka:
//! `ReplicationControlManager.alterPartitionReassignment`, `PartitionReassignmentReplicas`,
//! `PartitionReassignmentRevert`).

use quipu_protocol::ids::BrokerId;
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::error::ErrorCode;

use crate::cluster::api_error::ApiError;
use crate::cluster::image::MetadataImage;
use crate::cluster::leader_selection::Target;
use crate::cluster::partition::PartitionState;
use crate::cluster::records::MetadataRecord;
use crate::cluster::topics::one_assignment;
use crate::cluster::view::{ControllerView, PartitionPlace};

/// A request to reassign one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reassignment {
    /// Its topic.
    pub topic: String,
    /// Its index.
    pub partition: i32,
    /// The wanted replicas, or `None` to cancel the reassignment in progress.
    pub replicas: Option<Vec<i32>>,
}

/// Decides a reassignment. Returns `None` if there is nothing to do.
///
/// A reassignment replaces an earlier one in progress. Replicas that only the earlier one was
/// adding are removed at once. Cancelling returns to the replicas from
/// before the first reassignment. A replica with all records is not removed if only replicas on
/// `silent` brokers would remain in sync, or if an election may need it.
pub fn reassign(
    view: &ControllerView<'_>,
    asked: &Reassignment,
    factor_may_change: bool,
    silent: &[BrokerId],
) -> Result<Option<MetadataRecord>, ApiError> {
    let Some(place) = view.find(&asked.topic, asked.partition) else {
        let why = format!(
            "There is no partition {} of topic '{}'.",
            asked.partition,
            quoted(&asked.topic)
        );
        return Err((ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why));
    };

    let (.., state) = place;
    let target = match &asked.replicas {
        None => call_off(state)?,
        Some(replicas) => set_out(view, state, replicas, factor_may_change)?,
    };
    let left = |b: &BrokerId| target.replicas.contains(b);
    let mut whole = state.isr.iter().chain(&state.elr).peekable();
    let nothing_left = whole.peek().is_some() && !whole.any(left);
    let record = view.change(place, target.clone(), None);
    let ends_leadership = matches!(&record, Some(MetadataRecord::PartitionChanged { change, .. })
        if change.leader == Some(None) && state.leader.is_some());
    if nothing_left || ends_leadership {
        let remaining: Vec<String> = target.replicas.iter().map(ToString::to_string).collect();
        let why = format!(
            "None of the replicas that would remain is in sync and running. Try again once one of \
             these brokers is: {}.",
            remaining.join(", ")
        );
        return Err((ErrorCode::INVALID_REPLICA_ASSIGNMENT, why));
    }

    // Until the logs are compared, any candidate may have the only intact copy of a record.
    if state.isr.is_empty()
        && let Some(broker) = state.candidates().iter().find(|b| !left(b))
    {
        let why = format!(
            "The partition has no leader, and the replica on broker {broker} may be the only one \
             with all records. Try again once a leader is elected."
        );
        return Err((ErrorCode::INVALID_REPLICA_ASSIGNMENT, why));
    }

    if let Some(MetadataRecord::PartitionChanged { change, .. }) = &record {
        let mut next = state.clone();
        next.apply(change);
        let drops = state.isr.iter().any(|b| !next.replicas.contains(b) && !silent.contains(b));
        if drops && next.isr.iter().all(|b| silent.contains(b)) {
            let why = "The replicas that would be left at once have not been heard of for a \
                       while, and may be gone. Try again once they run.";
            return Err((ErrorCode::INVALID_REPLICA_ASSIGNMENT, why.into()));
        }
    }

    Ok(record)
}

/// Cancels a reassignment and returns to the original replicas.
fn call_off(state: &PartitionState) -> Result<Target, ApiError> {
    if !state.is_reassigning() {
        return Err((
            ErrorCode::NO_REASSIGNMENT_IN_PROGRESS,
            "No partition reassignment is in progress.".into(),
        ));
    }
    Ok(to_replicas(state.original_replicas(), Vec::new(), Vec::new(), &state.isr))
}

/// Starts a reassignment to other replicas.
fn set_out(
    view: &ControllerView<'_>,
    state: &PartitionState,
    asked: &[i32],
    factor_may_change: bool,
) -> Result<Target, ApiError> {
    let wanted = one_assignment(asked, view.image.brokers())?;
    let new: Vec<BrokerId> =
        wanted.iter().copied().filter(|b| !state.replicas.contains(b)).collect();
    view.image.check_not_cordoned(&new)?;

    let originals = state.original_replicas();
    if !factor_may_change && wanted.len() != originals.len() {
        let why = format!(
            "The replication factor is changed from {} to {}",
            originals.len(),
            wanted.len()
        );
        return Err((ErrorCode::INVALID_REPLICATION_FACTOR, why));
    }
    let adding = wanted.iter().copied().filter(|b| !originals.contains(b)).collect();
    let removing: Vec<BrokerId> = originals.into_iter().filter(|b| !wanted.contains(b)).collect();
    let replicas = wanted.into_iter().chain(removing.iter().copied()).collect();
    Ok(to_replicas(replicas, adding, removing, &state.isr))
}

fn to_replicas(
    replicas: Vec<BrokerId>,
    adding: Vec<BrokerId>,
    removing: Vec<BrokerId>,
    isr: &[BrokerId],
) -> Target {
    let isr = isr.iter().copied().filter(|b| replicas.contains(b)).collect();
    Target { replicas, isr, adding, removing }
}

/// Returns the partitions with a reassignment in progress, ordered by topic name and index, as
/// ListPartitionReassignments lists them.
pub fn under_way(image: &MetadataImage) -> impl Iterator<Item = PartitionPlace<'_>> {
    image.partitions().filter(|(.., state)| state.is_reassigning())
}

#[cfg(test)]
mod tests;
