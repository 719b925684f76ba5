//! How far a voter trusts its own metadata log after a crash, by the signs of a loss that its start
//! has found.

use std::collections::BTreeSet;

use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_metadata::Metadata;
use quipu_metadata::quorum::Quorum;
use quipu_protocol::ids::LogId;
use quipu_replicas::Replicas;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::TailKind;

/// Makes the quorum vote cautiously if the metadata log may have lost records.
pub(crate) fn distrust_after_crash(
    metadata: &Metadata,
    replicas: &Replicas,
    step: &mut StepContext,
    quorum: &mut Quorum,
) {
    if replicas.found().has_lost_metadata() {
        step.warn(
            "this broker has lost its metadata, so it votes for no controller before it has heard \
             from all other voters. If one of them is gone for good, start a broker that has the \
             metadata once with --recover-quorum",
        );
        quorum.know_cluster();
        quorum.distrust_epoch();
        return quorum.distrust_log(None, BTreeSet::new());
    }

    if replicas.found().is_copy() && metadata.has_other_voters() {
        step.warn(
            "this data directory is a copy, and may lack the newest records. Until it has been \
             compared with the other brokers, it is no witness in an election. Remove --restored \
             after that, if this start has it",
        );
        quorum.distrust_epoch();
        return quorum.distrust_log(None, BTreeSet::new());
    }

    // Most crashes lose nothing that was synced, so they must not stop a majority for good.
    let patience = metadata.config().cluster.crash_wait;

    match replicas.found().metadata_tail() {
        Some(TailKind::Damaged) => quorum.distrust_log(None, BTreeSet::new()),
        Some(_) => quorum.distrust_log(Some(patience), BTreeSet::new()),
        None if replicas.found().has_crashed() => {
            let image = metadata.draft();
            let gone = quorum.voters().nodes().filter(|voter| !image.is_active(*voter)).collect();

            quorum.distrust_log(Some(patience), gone);
        }
        None => return,
    }

    // Whatever this broker has synced may have been committed with its help.
    if let Some(synced) = replicas.found().lost_end(LogId::METADATA) {
        quorum.lacks_committed(OffsetAndEpoch { epoch: synced.epoch, end: synced.end });
    }

    if let Some(committed) = lost_committed_metadata(metadata, replicas) {
        step.warn(format!(
            "the metadata log ends at offset {}, but this broker has a partition that was created \
             at offset {}. It votes for a controller without that metadata only after it has \
             heard from all other voters",
            replicas.metadata_end_at_start(),
            committed.end
        ));
        quorum.lacks_committed(committed);
    }
}

/// Returns a committed end of the metadata log that the log no longer reaches. Each partition
/// with records stores how far the metadata was committed when it was created.
fn lost_committed_metadata(metadata: &Metadata, replicas: &Replicas) -> Option<OffsetAndEpoch> {
    let (end, epoch) = replicas.found().logs().filter_map(|log| log.known_at).max()?;

    (end > replicas.metadata_end_at_start() && metadata.has_other_voters())
        .then_some(OffsetAndEpoch { epoch, end })
}
