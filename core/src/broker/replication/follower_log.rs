//! A follower appends its leader's batches, and follows its high watermark and log start offset.

use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::ids::LogId;
use crate::log::tail::keeps_its_frame;
use crate::record::Batch;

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

pub(crate) fn take_batches(
    metadata: &Metadata,
    logs: &mut Logs,
    step: &mut StepContext,
    log: LogId,
    batches: &[Batch],
) {
    for batch in batches {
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
