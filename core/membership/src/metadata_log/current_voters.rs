//! The voters of the quorum, by the metadata log, the configs and `--recover-quorum`.

use quipu_metadata::Metadata;
use quipu_metadata::quorum::Voters;

use crate::Membership;
use crate::metadata_log::recovery_state::Recovery;

/// Returns the voters that the metadata log names last. If it names none, returns those in the
/// configs.
pub(crate) fn voters(metadata: &Metadata, membership: &Membership) -> Voters {
    let formed = metadata.draft().voters();
    if metadata.is_alone() || matches!(membership.metadata_log.recovery, Recovery::Decided(_)) {
        Voters::Formed([(metadata.me(), membership.lifecycle.identity().directory_id)].into())
    } else if formed.is_empty() {
        Voters::Forming(metadata.config().voters.keys().copied().collect())
    } else {
        Voters::Formed(formed.clone())
    }
}

/// Passes the voters to the quorum after the metadata log names other ones, or has committed
/// them.
pub(crate) fn voters_changed(metadata: &Metadata, membership: &mut Membership) {
    let voters = voters(metadata, membership);
    let is_leaving =
        metadata.is_losing_vote(metadata.me(), membership.lifecycle.identity().directory_id);
    if let Some(quorum) = &mut membership.metadata_log.quorum {
        quorum.set_voters(voters);
        quorum.set_leaving(is_leaving);
    }
}

/// Passes new voters to the quorum. They count from the record that names them on, also for the
/// majority of that record.
pub(crate) fn follow_voters(metadata: &mut Metadata, membership: &mut Membership) {
    if metadata.take_voters_changed() {
        voters_changed(metadata, membership);
    }
}
