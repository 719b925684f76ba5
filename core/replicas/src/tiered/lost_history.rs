//! A new leader of a tiered partition whose log lacks records that the objects have.
//!
//! Only an unclean election or a disk that has lost records leads to that. The objects have more of
//! what was committed, so the local log gives way and goes on at their end.

use quipu_metadata::Metadata;
use quipu_protocol::ids::LogId;
use quipu_step::step_context::StepContext;

use crate::Replicas;
use crate::replication::apply_truncation;

/// Restarts the local log at the end of the objects if it does not continue them.
pub(crate) fn continue_objects(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
) {
    let Some((tier, replica)) =
        metadata.image().remote().tier(log).zip(replicas.partitions.get(&log))
    else {
        return;
    };

    // Without an unclean election, another epoch can only be damage, which no checksum covers.
    let is_short = replica.log.end() < tier.end;
    let has_diverged = tier.is_lacking_in(&replica.log)
        && apply_truncation::is_lost_by_election(metadata, replicas, log);
    if !is_short && !has_diverged {
        return;
    }

    step.warn(replica.line(format!(
        "{replica}: the remote storage has records that this log lacks. The partition goes on at \
         their end, offset {}; later records may be lost",
        tier.end
    )));

    let high = replica.log.high_watermark();
    replicas.keep_abandoned_tail(step, log, high..high);
    apply_truncation::restart_follower(replicas, step, log, tier.end, "the objects end there");
}
