//! The voters of the quorum, by the metadata log, the configs and `--recover-quorum`.

use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::step_context::StepContext;
use crate::cluster::records::MetadataRecord;
use crate::quorum::Voters;

/// Returns the voters that the metadata log names last. If it names none, returns those in the
/// configs.
pub(crate) fn voters(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
) -> Voters {
    let formed = metadata.draft().voters();
    if let Some(recovering) = recovering_voters(metadata, metadata_log, lifecycle) {
        return recovering;
    }

    if metadata.is_alone() {
        Voters::Formed([(metadata.me(), lifecycle.identity().directory_id)].into())
    } else if formed.is_empty() {
        Voters::Forming(metadata.config().voters.keys().copied().collect())
    } else {
        Voters::Formed(formed.clone())
    }
}

/// Passes the voters to the quorum after the metadata log names other ones, or has committed
/// them.
pub(crate) fn voters_changed(
    metadata: &Metadata,
    metadata_log: &mut MetadataLog,
    lifecycle: &Lifecycle,
) {
    let voters = voters(metadata, metadata_log, lifecycle);
    let is_leaving = metadata.is_losing_vote(metadata.me(), lifecycle.identity().directory_id);
    if let Some(quorum) = &mut metadata_log.quorum {
        quorum.set_voters(voters);
        quorum.set_leaving(is_leaving && !metadata_log.options.recover_quorum);
    }
}

/// Passes new voters to the quorum. They count from the record that names them on, also for the
/// majority of that record.
pub(crate) fn follow_voters(
    metadata: &mut Metadata,
    metadata_log: &mut MetadataLog,
    lifecycle: &Lifecycle,
) {
    if metadata.take_voters_changed() {
        voters_changed(metadata, metadata_log, lifecycle);
    }
}

/// Returns the first record of a recovered quorum: this broker is the only voter from now on.
pub(crate) fn recover_quorum(
    metadata: &Metadata,
    metadata_log: &mut MetadataLog,
    lifecycle: &Lifecycle,
    step: &mut StepContext,
) -> Option<MetadataRecord> {
    recovering_voters(metadata, metadata_log, lifecycle)?;
    metadata_log.has_recovered_quorum = true;
    let cluster_id = metadata.draft().cluster_id()?.to_owned();
    step.warn(format!(
        "--recover-quorum: this broker is now the only voter of the cluster {cluster_id}, with \
         the metadata on its disk. The other brokers in --voters get their votes back once they \
         have caught up. Start this broker without the flag next time"
    ));
    let voters = [(metadata.me(), lifecycle.identity().directory_id)].into();

    Some(MetadataRecord::QuorumFormed { cluster_id, voters })
}

/// Returns the voters while this broker recovers a quorum that has lost its majority: only
/// itself.
fn recovering_voters(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
) -> Option<Voters> {
    let own = (metadata.me(), lifecycle.identity().directory_id);
    let is_done = metadata.draft().voters().iter().map(|(id, dir)| (*id, *dir)).eq([own]);
    let recovers =
        metadata_log.options.recover_quorum && !metadata_log.has_recovered_quorum && !is_done;
    recovers.then(|| Voters::Formed([own].into()))
}
