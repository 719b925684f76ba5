//! The replicas that stay when a replication factor is lowered are read first. The others are removed
//! only once all of these have reported that they are intact.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::LogId;
use quipu_protocol::time::Instant;
use quipu_step::peer::message::ToController;

use crate::Replicas;

/// Has a log read if its partition has begun to wait for that. An earlier reading does not count
/// for other replicas to remove: it may be long ago.
pub(crate) fn check_if_staying(
    metadata: &Metadata,
    replicas: &mut Replicas,
    now: Instant,
    log: LogId,
    state: &PartitionState,
) {
    let me = metadata.me();

    if !state.is_lowering_factor() || !state.isr.contains(&me) || state.removing.contains(&me) {
        replicas.scrubber.staying.remove(&log);
    } else if let Some(replica) = replicas.partitions.get(&log)
        && replicas.scrubber.staying.insert(log, state.removing.clone()).as_ref()
            != Some(&state.removing)
    {
        replicas.scrubber.check(now, log, replica.log.start()..replica.log.end());
    }
}

/// Reports the logs that were read without damage. This is repeated with each heartbeat.
pub(crate) fn report_intact(metadata: &Metadata, replicas: &mut Replicas) {
    let is_intact =
        |log: &&LogId| !replicas.scrubber.urgent.contains_key(log) && replicas.seems_intact(**log);
    let with_epoch = |log: &LogId| Some((*log, metadata.image().partition(*log)?.partition_epoch));
    let intact: Vec<_> =
        replicas.scrubber.staying.keys().filter(is_intact).filter_map(with_epoch).collect();

    for some in intact.chunks(metadata.bounds().reports_at_once) {
        replicas.report_to_controller(ToController::Intact(metadata.run(), some.to_vec()));
    }
}
