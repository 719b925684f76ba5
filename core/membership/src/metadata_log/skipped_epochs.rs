//! The epochs that a cluster skips when it goes on with older metadata, after a restore or a recovery.
//!
//! Absent nodes may have gone further, and would take new records for their own in the same epoch.
//! The number grows with the age of the metadata. So two restores of one backup use different epochs,
//! and the later restore has the later ones.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::LeaderEpoch;
use quipu_protocol::time::Timestamp;
use quipu_replicas::Replicas;

use crate::Membership;

/// The epochs that are skipped even if the clock shows no age.
const FEWEST: i32 = 10_000;
/// One more is skipped for so many milliseconds of age. No cluster keeps electing faster.
const MS_PER_EPOCH: i64 = 250;
/// The count for the age begins again here, after 194 days, so that a wrong clock leaves epochs over.
const WRAPS_AT: i64 = 1 << 26;

/// A number of epochs to skip.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Skip {
    for_age: i32,
}

impl Skip {
    /// Returns the skip for metadata whose last record was `written` at that time.
    pub(crate) fn between(written: Timestamp, now: Timestamp) -> Skip {
        let age_ms = now.0.saturating_sub(written.0);

        Skip { for_age: (age_ms / MS_PER_EPOCH).rem_euclid(WRAPS_AT) as i32 }
    }

    /// Returns the epoch to go on in, given the newest known one.
    pub(crate) fn beyond(self, epoch: LeaderEpoch) -> LeaderEpoch {
        LeaderEpoch(epoch.0.saturating_add(FEWEST + self.for_age))
    }
}

impl Membership {
    /// Returns the record that skips leader epochs, if this node was elected on a copy before it has served.
    pub fn skip_on_copy(
        &self,
        metadata: &mut Metadata,
        replicas: &Replicas,
    ) -> Option<MetadataRecord> {
        if !replicas.found().is_copy() || metadata.is_ready() || metadata.is_alone() {
            return None;
        }

        metadata.complete_draft();
        let epoch = self.metadata_log.skip.beyond(newest_leader_epoch(metadata.draft()));

        Some(MetadataRecord::LeaderEpochsSkipped(epoch))
    }
}

/// Returns the newest leader epoch that a partition has, or that the next leader would get.
pub(crate) fn newest_leader_epoch(image: &MetadataImage) -> LeaderEpoch {
    let epochs = image.partitions().map(|(.., state)| state.leader_epoch);

    epochs.fold(image.safeguards().lowest_new_epoch(), Ord::max)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn epoch_at(age_ms: i64) -> i32 {
        Skip::between(Timestamp(5_000), Timestamp(5_000 + age_ms)).beyond(LeaderEpoch(7)).0
    }

    #[test]
    fn later_restore_has_later_epochs() {
        assert_eq!([0, 1_000, 60_000].map(epoch_at), [10_007, 10_011, 10_247]);
    }

    #[test]
    fn wrong_clock_still_skips_forward_and_leaves_epochs_over() {
        for age_ms in [-1_000, i64::MIN / 2, i64::MAX / 2] {
            assert!((10_007..i32::MAX / 16).contains(&epoch_at(age_ms)), "{age_ms}");
        }
    }
}
