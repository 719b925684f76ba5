//! A follower appends its leader's batches, and follows its high watermark and log start offset.

use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::disk_budget::{self, Writer};
use crate::broker::partitions::failing_logs::Access;
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::space_checks::MEASURE_MS;
use crate::broker::replication::state::Replication;
use crate::broker::step_context::StepContext;
use crate::ids::LogId;
use crate::log::tail::keeps_its_frame;
use crate::record::Batch;
use crate::replica::Role;

/// Applies the leader's high watermark and log start offset, as far as this broker's disk has
/// the records.
pub(crate) fn follow_marks(logs: &mut Logs, step: &mut StepContext, log: LogId) {
    let Some(partition) = logs.partitions.get_mut(&log) else { return };
    let (moved, start) = partition.follow_marks();
    if moved {
        logs.moved.insert(log);
    }

    if let Some(start) = start {
        logs.trim(step, log, start);
    }
}

/// Appends a leader's batches, as far as the budget of the disk allows.
pub(crate) fn take_batches(
    metadata: &Metadata,
    logs: &mut Logs,
    replication: &mut Replication,
    step: &mut StepContext,
    log: LogId,
    batches: &[Batch],
) {
    for batch in batches {
        if !disk_budget::has_room(
            logs,
            metadata,
            log,
            || Writer::following(metadata, log),
            batch.size(),
        ) {
            wait_for_room(metadata, logs, replication, step, log);
            break;
        }
        if let Err(why) = logs.append_as_is(metadata, step, log, batch) {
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
        && let Some(partition) = logs.partitions.get_mut(&log)
    {
        partition.log.clear_tail(&mut logs.tails);
    }
}

/// Pauses the fetches of a log. They go on now and then, since they also bring its deletions.
fn wait_for_room(
    metadata: &Metadata,
    logs: &mut Logs,
    replication: &mut Replication,
    step: &mut StepContext,
    log: LogId,
) {
    let why = "the disk is nearly full, and its reserve is kept (quipu.disk.reserve.bytes)";
    logs.access_failed(metadata, step, log, Access::Write, why);
    logs.measure_again(step.now.mono, log);

    if let Some(Role::Follows(following)) = logs.partitions.get(&log).map(|it| &it.role) {
        let retry_at = step.now.mono.after_ms(MEASURE_MS);
        replication.without_room.insert(log, (following.leader(), retry_at));
    }
}
