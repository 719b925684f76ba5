//! Stray logs, which a start finds on disk but the metadata does not assign to this broker.

use quipu_metadata::Metadata;
use quipu_protocol::ids::{LeaderEpoch, Offset};
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::RecoveredLog;

use crate::Replicas;
use crate::cleanup::deletions::Deletion;
use crate::cleanup::log_removal;
use crate::cleanup::log_removal::{Contents, Doubt, Proof};
use crate::tiered::deleted_logs;

/// Removes a stray log if its topic was deleted, or if other brokers have taken it over. Otherwise
/// sets it aside.
pub(crate) fn remove_stray_log(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    found: &RecoveredLog,
) {
    let log = found.log;
    let proof = match prove_unneeded(metadata, replicas, found) {
        Ok(_) if found.is_unrecorded => Err(Doubt::Unrecorded),
        proof => proof,
    };

    if proof.is_ok() {
        if let Some(end) = deleted_logs::found_end_to_save(metadata, found) {
            return replicas.keep_deleted(step, end, None);
        }

        step.info(Subject::log(log).line(format!(
            "removing the log {log:?}: its topic has been deleted, or it has other replicas"
        )));
    }
    log_removal::remove_or_keep(replicas, step, log, proof);
}

fn prove_unneeded(metadata: &Metadata, replicas: &Replicas, found: &RecoveredLog) -> Proof {
    let image = metadata.image();
    let topic = found.log.topic;
    if image.safeguards().is_deleted(topic) {
        return Ok(Deletion::TopicDeleted);
    }
    if found.known_at.is_some_and(|at| !has_metadata(metadata, replicas, at)) {
        return Err(Doubt::NewerThanMetadata);
    }

    if image.topic_by_id(topic).is_none() {
        // A directory without its metadata may even be that of another cluster.
        let has_had_topic = found.known_at.is_some() && !replicas.found.has_lost_metadata();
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
        is_unrecorded: found.is_unrecorded,
    };

    match contents.prove_reassigned(image, found.log) {
        // A broker that was away cannot tell a move from a lowered replication factor.
        Ok(_) if last_epoch.is_some() && replicas.found.has_unreviewed_logs => {
            Err(Doubt::NotChecked)
        }
        proof => proof,
    }
}

/// Returns whether this broker's metadata includes the metadata that ended at this offset and
/// epoch. On an older copy, the only voter elects itself in the same epochs again, so only
/// what the start has found counts.
fn has_metadata(metadata: &Metadata, replicas: &Replicas, known_at: (Offset, LeaderEpoch)) -> bool {
    let (end, epoch) = known_at;
    let log = replicas.metadata_log();

    if !metadata.has_other_voters() && end > replicas.metadata_end_at_start() {
        return false;
    }

    end <= log.start() || log.epochs().of(Offset(end.0 - 1)) == Some(epoch)
}
