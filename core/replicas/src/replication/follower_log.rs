//! A follower appends its leader's batches, and follows its high watermark and log start offset.

use quipu_log::log::tail::keeps_its_frame;
use quipu_log::replica::Role;
use quipu_metadata::Metadata;
use quipu_protocol::ids::LogId;
use quipu_protocol::record::Batch;
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;

use crate::Replicas;
use crate::disks::disk_budget::Writer;
use crate::disks::failing_logs::Access;
use crate::disks::space_checks::MEASURE_MS;

/// Applies the leader's high watermark and log start offset, as far as this broker's disk has
/// the records.
pub(crate) fn follow_marks(replicas: &mut Replicas, step: &mut StepContext, log: LogId) {
    let Some(partition) = replicas.partitions.get_mut(&log) else { return };
    let (moved, start) = partition.follow_marks();
    if moved {
        replicas.committed.insert(log);
    }

    if let Some(start) = start {
        replicas.trim(step, log, start);
    }
}

/// Appends a leader's batches, as far as the budget of the disk allows.
pub(crate) fn take_batches(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    batches: &[Batch],
) {
    for batch in batches {
        if !replicas.has_room(metadata, log, || Writer::following(metadata, log), batch.size()) {
            wait_for_room(metadata, replicas, step, log);
            break;
        }
        if let Err(why) = replicas.append_as_is(metadata, step, log, batch) {
            return step.warn(
                Subject::log(log)
                    .line(format!("ignored records from the leader of {log:?}: {why}")),
            );
        }
    }

    // Consumers are not sent to this follower, so its copies would only push the leaders'
    // records out of memory.
    if !metadata.config().cluster.reads_in_rack
        && batches.iter().any(keeps_its_frame)
        && let Some(partition) = replicas.partitions.get_mut(&log)
    {
        partition.log.clear_tail(&mut replicas.tails);
    }
}

/// Pauses the fetches of a log. They go on now and then, since they also bring its deletions.
fn wait_for_room(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext, log: LogId) {
    let why = "the disk is nearly full, and its reserve is kept (quipu.disk.reserve.bytes)";
    replicas.access_failed(metadata, step, log, Access::Write, why);
    replicas.measure_again(step.now.mono, log);

    if let Some(Role::Follows(following)) = replicas.partitions.get(&log).map(|it| &it.role) {
        let retry_at = step.now.mono.after_ms(MEASURE_MS);
        replicas.replication.without_room.insert(log, (following.leader(), retry_at));
    }
}
