//! The ids that stay unused after a loss, because records or producers may still have them.
//!
//! A restored topic looks whole, so the controller writes the time of a restore into a config. Each
//! topic shows it, because the registry's user may lack the right to describe the cluster.

use crate::schemas::Schemas;

/// The broker config with the time of the cluster's last restore. Quipu shows it on each topic.
pub(crate) const RESTORED_AT: &str = "quipu.restored.at.ms";

/// The ids above the highest known one that any instance may have given out before a loss.
pub(crate) const SKIPPED_IDS: i32 = 10_000;

/// The number of different gaps after a restore.
const GAPS: i64 = 1_000;

/// Returns the last id that is not free, if the cluster was restored at this time and no id was given
/// out since. The gap depends on the second of the restore, so that two restores of one backup go on
/// with different ids.
pub(crate) fn after_restore(schemas: &Schemas, restored_at: i64) -> Option<i32> {
    let gap = SKIPPED_IDS * (1 + (restored_at / 1_000).rem_euclid(GAPS) as i32);
    let is_new = restored_at != 0 && restored_at != schemas.restored_at();

    is_new.then(|| schemas.highest_id().saturating_add(gap))
}
