//! The transactions that are open where `--salvage` has truncated a log. Their markers are lost, and
//! the next commit of their producers would include records that were aborted.

use quipu_metadata::Metadata;
use quipu_protocol::ids::LogId;
use quipu_protocol::record::control::{Marker, Outcome};
use quipu_step::step_context::StepContext;

use crate::Replicas;

/// Aborts them if this broker begins to lead, and no other replica had the later records.
pub(crate) fn abort(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
) {
    let Some(replica) = replicas.partitions.get_mut(&log) else { return };
    let Some(at) = replica.truncated.salvaged_at.take() else { return };
    let producers = replica.log.producers();
    if replica.log.end() != at {
        return;
    }

    let abort = |producer_id| Marker {
        producer_id,
        producer_epoch: producers.newest_epoch(producer_id).unwrap_or_default(),
        coordinator_epoch: producers
            .transactions()
            .last_marker_of(producer_id)
            .map_or(0, |last| last.coordinator_epoch),
        outcome: Outcome::Abort,
        ends: None,
    };
    let markers: Vec<Marker> = producers.transactions().open().map(|(id, _)| abort(id)).collect();

    for marker in markers {
        let batch = replicas.partitions[&log].log.marker(marker, step.now.wall);
        replicas.append(metadata, step, log, batch);
    }
}
