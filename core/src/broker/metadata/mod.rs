//! The metadata log: this broker's part in its quorum, and the effects of committed records.

pub(super) mod apply_metadata;
pub(super) mod cordon;
pub(super) mod crash_distrust;
pub(super) mod damaged_metadata;
pub(super) mod decide;
pub(super) mod features;
pub(super) mod lost_votes;
pub(super) mod metadata_log;
pub(super) mod replication_factor;
pub(super) mod snapshots;
pub(super) mod topic_changes;
pub(super) mod vote_checks;
pub(super) mod voter_changes;
