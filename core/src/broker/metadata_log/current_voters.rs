//! The voters of the quorum, by the metadata log, the configs and `--recover-quorum`.

use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::recovery_state::Recovery;
use crate::broker::metadata_log::state::MetadataLog;
use crate::quorum::Voters;

/// Returns the voters that the metadata log names last. If it names none, returns those in the
/// configs.
pub(crate) fn voters(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
) -> Voters {
    let formed = metadata.draft().voters();
    if metadata.is_alone() || matches!(metadata_log.recovery, Recovery::Decided(_)) {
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
        quorum.set_leaving(is_leaving);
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
