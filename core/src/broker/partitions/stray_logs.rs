//! Stray logs, which a start finds on disk but the metadata does not assign to this broker.

use bytes::Bytes;

use crate::broker::lifecycle::phase::Phase;
use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::deletions::Deletion;
use crate::broker::partitions::log_removal::{self, Contents, Doubt, Proof};
use crate::broker::partitions::logs::Logs;
use crate::broker::parts::Parts;
use crate::broker::step_context::StepContext;
use crate::cluster::features::FeatureLevel;
use crate::cluster::records::MetadataRecord;
use crate::ids::{LeaderEpoch, LogId, Offset};
use crate::storage::ops::RecoveredLog;
use crate::storage::ops::{StateFile, StoreOp};

/// Removes a stray log if its topic was deleted, or if other brokers have taken it over. Otherwise
/// sets it aside.
pub(crate) fn remove_stray_log(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    logs: &mut Logs,
    step: &mut StepContext,
    found: &RecoveredLog,
) {
    let log = found.log;
    let proof = prove_unneeded(metadata, metadata_log, logs, found);

    if proof.is_ok() {
        step.info(Subject::log(log).line(format!(
            "removing the log {log:?}: its topic has been deleted, or it has other replicas"
        )));
    }
    log_removal::remove_or_keep(logs, step, log, proof);
}

/// Notes that this start has found logs beside metadata below feature level 14. That is stored: the
/// level may rise, and the broker crash, before it has judged its logs.
pub(crate) fn note_unreviewed(parts: &mut Parts, step: &mut StepContext) {
    let Parts { metadata, metadata_log, logs, .. } = parts;
    let has_logs = matches!(&logs.phase, Phase::Starting { logs } if !logs.is_empty());
    if !has_logs || metadata.draft().level() >= FeatureLevel::SAFEGUARDS {
        return;
    }

    let was_noted = std::mem::replace(&mut metadata_log.has_unreviewed_logs, true);
    if !was_noted && !metadata.is_alone() {
        logs.lanes.store(step, StoreOp::Remember(StateFile::UnreviewedLogs, Some(Bytes::new())));
    }
}

/// Notes that a start has found no log that this broker is no replica of.
pub(crate) fn all_reviewed(parts: &mut Parts, step: &mut StepContext) {
    if std::mem::take(&mut parts.metadata_log.has_unreviewed_logs) && !parts.metadata.is_alone() {
        parts.logs.lanes.store(step, StoreOp::Remember(StateFile::UnreviewedLogs, None));
    }
}

/// Notes the deletion of a topic that has logs here, while the broker starts. Below feature level 14,
/// the metadata keeps no trace of it.
pub(crate) fn note_deletion(metadata: &mut Metadata, logs: &Logs, record: &MetadataRecord) {
    if let MetadataRecord::TopicDeleted { id } = *record
        && let Phase::Starting { logs } = &logs.phase
        && logs
            .range(LogId { topic: id, partition: 0 }..)
            .next()
            .is_some_and(|(log, _)| log.topic == id)
    {
        metadata.deleted_while_starting.insert(id);
    }
}

fn prove_unneeded(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    logs: &Logs,
    found: &RecoveredLog,
) -> Proof {
    let image = metadata.image();
    let topic = found.log.topic;
    if image.safeguards().is_deleted(topic) || metadata.deleted_while_starting.contains(&topic) {
        return Ok(Deletion::TopicDeleted);
    }
    if found.known_at.is_some_and(|at| !has_metadata(metadata, metadata_log, logs, at)) {
        return Err(Doubt::NewerThanMetadata);
    }

    if image.topic_by_id(topic).is_none() {
        // A directory without its metadata may even be that of another cluster.
        let has_had_topic = found.known_at.is_some() && !logs.reports.has_lost_metadata();
        return match has_had_topic {
            true => log_removal::prove_deleted(image, topic),
            false => Err(Doubt::UnknownPartition),
        };
    }

    let last_epoch = found.epochs.last().filter(|_| found.start < found.end).map(|it| it.epoch);
    let contents = Contents {
        last_epoch,
        compared_in: None,
        is_offline: found.damage.is_some(),
        // A broker that was away cannot tell a move from a lowered replication factor.
        successors: metadata_log.has_unreviewed_logs.then(Vec::new),
    };
    contents.prove_reassigned(image, found.log)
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

    if !metadata.has_other_voters() && end > metadata_log.end_at_start() {
        return false;
    }

    end <= log.start() || log.epochs().of(Offset(end.0 - 1)) == Some(epoch)
}
