//! The refusal to take part in a cluster whose rolling upgrade to 1.0.0 is unfinished.
//!
//! A low level in this node's own metadata proves nothing, because that may lag. It counts once the
//! node is elected, or has all that its leader has committed.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::features::FeatureLevel;
use quipu_protocol::ids::{BrokerId, Offset};
use quipu_step::step_context::StepContext;

use crate::Membership;
use crate::lifecycle::failure;
use crate::metadata_log::errors::StartRefusal;

impl Membership {
    /// Notes that a node runs a release before 1.0.0.
    pub fn peer_too_old(&mut self, node: BrokerId) {
        self.lifecycle.peers.mark_too_old(node);
    }

    /// Returns whether this node may take office after its election. Otherwise it has refused to run:
    /// it would raise the level beside an older release.
    pub fn may_take_office(&mut self, metadata: &mut Metadata, step: &mut StepContext) -> bool {
        let older = self.lifecycle.peers.below(metadata.supports()).next();
        let Some(other) = older.filter(|_| is_old_cluster(metadata)) else { return true };

        refuse(metadata, self, step, other);
        false
    }
}

/// Handles records from the leader, which has committed those below `high`. A leader of 1.0.0 gets
/// the time of a session to raise the level, as it does when it forms a cluster.
pub(crate) fn leader_answered(
    metadata: &mut Metadata,
    membership: &mut Membership,
    step: &mut StepContext,
    leader: BrokerId,
    high: Offset,
) {
    if !is_old_cluster(metadata) || metadata.log_end() < high || metadata.has_ended() {
        membership.metadata_log.refuses_at = None;
        return;
    }

    let deadline = step.now.mono.after_ms(metadata.config().cluster.session_ms);
    if *membership.metadata_log.refuses_at.get_or_insert(deadline) <= step.now.mono {
        refuse(metadata, membership, step, leader);
    }
}

/// Returns whether brokers have registered in a cluster below the oldest level. A standalone broker
/// has no voters.
fn is_old_cluster(metadata: &Metadata) -> bool {
    let image = metadata.draft();

    image.level() < FeatureLevel::OLDEST
        && !image.voters().is_empty()
        && !image.brokers().is_empty()
}

fn refuse(
    metadata: &mut Metadata,
    membership: &mut Membership,
    step: &mut StepContext,
    other: BrokerId,
) {
    let refusal = StartRefusal::UnfinishedUpgrade { level: metadata.draft().level(), other };

    failure::refuse(metadata, membership, step, &refusal);
}
