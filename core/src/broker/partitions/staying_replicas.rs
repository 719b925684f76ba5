//! The replicas that stay when a replication factor is lowered are read first. The others are removed
//! only once all of these have reported that they are intact.

use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::logs::Logs;
use crate::broker::peers::to_controller;
use crate::broker::step_context::StepContext;
use crate::cluster::features::FeatureLevel;
use crate::cluster::partition::PartitionState;
use crate::ids::LogId;
use crate::peer::message::ToController;
use crate::time::Instant;

/// Has a log read if its partition has begun to wait for that. An earlier reading does not count
/// for other replicas to remove: it may be long ago.
pub(crate) fn check_if_staying(
    logs: &mut Logs,
    metadata: &Metadata,
    now: Instant,
    log: LogId,
    state: &PartitionState,
) {
    let me = metadata.me();

    if !state.is_lowering_factor() || !state.isr.contains(&me) || state.removing.contains(&me) {
        logs.scrubber.staying.remove(&log);
    } else if let Some(replica) = logs.partitions.get(&log)
        && logs.scrubber.staying.insert(log, state.removing.clone()).as_ref()
            != Some(&state.removing)
    {
        logs.scrubber.check(now, log, replica.log.start()..replica.log.end());
    }
}

/// Reports the logs that were read without damage. This is repeated with each heartbeat.
pub(crate) fn report_intact(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
    logs: &Logs,
    step: &mut StepContext,
) {
    if !metadata.has_feature(FeatureLevel::SAFEGUARDS) {
        return;
    }

    let is_intact =
        |log: &&LogId| !logs.scrubber.urgent.contains_key(log) && logs.seems_intact(**log);
    let with_epoch = |log: &LogId| Some((*log, metadata.image().partition(*log)?.partition_epoch));
    let intact: Vec<_> =
        logs.scrubber.staying.keys().filter(is_intact).filter_map(with_epoch).collect();

    for some in intact.chunks(metadata.bounds().reports_at_once) {
        to_controller::send(
            metadata_log,
            step,
            ToController::Intact(lifecycle.run(), some.to_vec()),
        );
    }
}
