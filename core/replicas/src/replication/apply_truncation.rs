//! Truncating a follower's log where it diverges from the leader's, or restarting it at another
//! offset.

use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogId, Offset};
use quipu_step::step_context::StepContext;

use crate::Replicas;
use crate::cleanup::deletions::Deletion;

pub(crate) fn truncate_follower(
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    to: Offset,
) {
    let Some(partition) = replicas.partitions.get_mut(&log) else { return };
    let end = partition.log.end();

    partition.forgotten.truncates(partition.log.producers(), to);
    partition.log.truncate(to, &mut replicas.tails);
    step.info(partition.line(format!(
        "{partition}: the log is truncated from offset {end} to {to}, where it diverges from the \
         leader's"
    )));

    let flushed = partition.log.flushed();
    let truncations = partition.log.truncations();
    let op = Deletion::Uncommitted(to).of(log);

    // Pending writes say nothing about the truncated log, and no other write may follow for
    // long. Once the truncation is done, the whole log is known to be on disk.
    if flushed < to {
        replicas.lanes.append(step, op, to, truncations);
    } else {
        replicas.lanes.store(step, op);
    }
}

/// Drops a log and restarts it at `at`, since its leader has nothing that the log could
/// continue from. The watermarks of earlier leaders say nothing about the new log.
pub(crate) fn restart_follower(
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    at: Offset,
    why: &str,
) {
    let Some(partition) = replicas.partitions.get_mut(&log) else { return };
    let end = partition.log.end();
    partition.log.restart(at, None, &mut replicas.tails);
    partition.heard = (at, at);
    if partition.copy.is_none() {
        partition.acknowledged_alone = Offset(0);
    }
    step.info(
        partition.line(format!(
            "{partition}: the log ended at offset {end} and restarts at {at}: {why}"
        )),
    );

    let truncations = partition.log.truncations();
    replicas.forget_compaction(log);
    replicas.lanes.append(step, Deletion::Superseded(at, None).of(log), at, truncations);
}

/// Returns whether the leader may lack committed records because of an unclean election after
/// the last record in this log.
pub(crate) fn is_lost_by_election(metadata: &Metadata, replicas: &Replicas, log: LogId) -> bool {
    let tip =
        replicas.partitions.get(&log).map(|partition| OffsetAndEpoch::of(&partition.log).epoch);
    let elected = metadata.image().unclean_election(log);
    elected.zip(tip).is_some_and(|(elected, tip)| elected > tip)
}
