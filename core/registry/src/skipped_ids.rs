//! The ids that stay unused after a loss, because records or producers may still have them.
//!
//! A topic that was deleted looks like a new one, so a second topic has a copy of the highest id.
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

/// What the cluster knows about lost ids, outside of the topic with the schemas.
#[derive(Clone, Copy, Default)]
pub(crate) struct Evidence {
    /// The time of the cluster's last restore, or 0.
    pub(crate) restored_at: i64,
    /// The highest id in the topic of ids, if the registry may use that topic.
    pub(crate) reserved: Option<i32>,
}

impl Evidence {
    /// Returns the last id that is not free, if the schemas may lack ids that were given out. The gap
    /// after a restore depends on its second, so that two restores of one backup go on with different ids.
    pub(crate) fn last_skipped(self, schemas: &Schemas) -> Option<i32> {
        let after_loss = self.after_loss(schemas);
        if self.restored_at == 0 || self.restored_at == schemas.restored_at() {
            return after_loss;
        }

        let gap = SKIPPED_IDS * (1 + (self.restored_at / 1_000).rem_euclid(GAPS) as i32);
        Some(after_loss.unwrap_or(schemas.highest_id()).saturating_add(gap))
    }

    /// Returns the last id that is not free, if the topic of ids has a higher one than the schemas. The
    /// gap covers the ids of registries that do not write to that topic.
    pub(crate) fn after_loss(self, schemas: &Schemas) -> Option<i32> {
        let lost = self.reserved.filter(|id| *id > schemas.highest_id());

        lost.map(|id| id.saturating_add(SKIPPED_IDS))
    }
}
