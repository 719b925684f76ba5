//! Truncating a follower's log where it diverges from the leader's, or restarting it at another
//! offset.

use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::deletions::Deletion;
use crate::broker::partitions::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::ids::{LogId, Offset};
use crate::replica::divergence::OffsetAndEpoch;

pub(crate) fn truncate_follower(logs: &mut Logs, step: &mut StepContext, log: LogId, to: Offset) {
    let Logs { partitions, tails, forgotten, .. } = logs;
    let Some(partition) = partitions.get_mut(&log) else { return };
    let end = partition.log.end();

    forgotten.truncates(log, partition.log.producers(), to);
    partition.log.truncate(to, tails);
    step.info(Subject::replica(partition).line(format!(
        "{}-{}: the log is truncated from offset {end} to {to}, where it diverges from the \
         leader's",
        partition.topic, log.partition
    )));

    let flushed = partition.log.flushed();
    let truncations = partition.log.truncations();
    let op = Deletion::Uncommitted(to).of(log);

    // Pending writes say nothing about the truncated log, and no other write may follow for
    // long. Once the truncation is done, the whole log is known to be on disk.
    if flushed < to {
        logs.lanes.append(step, op, to, truncations);
    } else {
        logs.lanes.store(step, op);
    }
}

/// Drops a log and restarts it at `at`, since its leader has nothing that the log could
/// continue from. The watermarks of earlier leaders say nothing about the new log.
pub(crate) fn restart_follower(
    logs: &mut Logs,
    step: &mut StepContext,
    log: LogId,
    at: Offset,
    why: &str,
) {
    let Logs { partitions, tails, .. } = logs;
    let Some(partition) = partitions.get_mut(&log) else { return };
    let end = partition.log.end();
    partition.log.restart(at, None, tails);
    partition.heard = (at, at);
    step.info(Subject::replica(partition).line(format!(
        "{}-{}: the log ended at offset {end} and restarts at {at}: {why}",
        partition.topic, log.partition
    )));

    let truncations = partition.log.truncations();
    logs.compactions.forget(log);
    logs.lanes.append(step, Deletion::Superseded(at, None).of(log), at, truncations);
}

/// Returns whether the leader may lack committed records because of an unclean election after
/// the last record in this log.
pub(crate) fn is_lost_by_election(metadata: &Metadata, logs: &Logs, log: LogId) -> bool {
    let tip = logs.partitions.get(&log).map(|partition| OffsetAndEpoch::of(&partition.log).epoch);
    let elected = metadata.image().unclean_election(log);
    elected.zip(tip).is_some_and(|(elected, tip)| elected > tip)
}
