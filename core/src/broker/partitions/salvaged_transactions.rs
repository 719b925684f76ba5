//! The transactions that are open where `--salvage` has truncated a log. Their markers are lost, and
//! the next commit of their producers would include records that were aborted.

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::ids::LogId;
use crate::record::control::{Marker, Outcome};

/// Aborts them if this broker begins to lead, and no other replica had the later records.
pub(crate) fn abort(logs: &mut Logs, metadata: &Metadata, step: &mut StepContext, log: LogId) {
    let Some(at) = logs.truncations.salvaged.remove(&log) else { return };
    let Some(replica) = logs.partitions.get(&log) else { return };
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
        let batch = logs.partitions[&log].log.marker(marker, step.now.wall);
        logs.append(metadata, step, log, batch);
    }
}
