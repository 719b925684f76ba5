//! Stray logs, which a start finds on disk but the metadata does not assign to this broker: those
//! of deleted topics are removed, and those that are newer than the metadata are kept.

use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::log_placement;
use crate::broker::partitions::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::ids::{LeaderEpoch, LogId, Offset};
use crate::storage::ops::StoreOp;

/// Removes a stray log if its topic was deleted, or if other brokers have the partition. A log
/// that is newer than the metadata was never deleted: the metadata is an older copy, and the
/// records are set aside.
pub(crate) fn remove_stray_log(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    logs: &mut Logs,
    step: &mut StepContext,
    log: LogId,
    known_at: Option<(Offset, LeaderEpoch)>,
) {
    let metadata_end = metadata.position().0;
    let is_known = metadata.image().topic_by_id(log.topic).is_some();
    if is_known || known_at.is_some_and(|at| has_metadata(metadata, metadata_log, logs, at)) {
        step.info(Subject::log(log).line(format!(
            "removing the log {log:?}: its topic has been deleted, or it has other replicas"
        )));
        log_placement::take_out(logs, step, StoreOp::Remove { log });
        return;
    }

    let when =
        known_at.map_or("at an unknown time".into(), |(at, _)| format!("at metadata offset {at}"));
    logs.truncations.diverged(
        log,
        format!(
            "the cluster's metadata lacks a topic of which this broker had records. They are kept \
             in the directory *-{}-{}.*.aside, whose name begins with the topic's",
            log.partition, log.topic
        ),
    );

    step.warn(Subject::log(log).line(format!(
        "the metadata on this broker ends at offset {metadata_end} and does not contain the log \
         {}-{}, which was created {when}: probably an older copy of the metadata was restored. \
         The log is not deleted, but set aside in the directory whose name ends with \
         {}-{}.*.aside. To get it back, restore the newer __cluster_metadata, remove .*.aside from \
         the name, delete the file recovery-point, and start once with --rescan. Otherwise \
         delete that directory",
        log.topic, log.partition, log.partition, log.topic
    )));

    log_placement::take_out(logs, step, StoreOp::SetAside { log });
}

/// Returns whether this broker's metadata includes the metadata that ended at this offset and
/// epoch. On an older copy, the only voter elects itself in the same epochs again, so only
/// what the start has found counts.
fn has_metadata(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    logs: &Logs,
    known_at: (Offset, LeaderEpoch),
) -> bool {
    let (end, epoch) = known_at;
    let log = &logs.partitions[&LogId::METADATA].log;

    // A directory without its metadata may even be that of another cluster.
    if logs.reports.has_lost_metadata() {
        return false;
    }
    if !metadata.has_other_voters() && end > metadata_log.end_at_start() {
        return false;
    }

    end <= log.start() || log.epochs().of(Offset(end.0 - 1)) == Some(epoch)
}
