//! The metadata log: its replay, its snapshots, and this broker's part in its quorum.

pub(super) mod batches;
pub(super) mod crash_distrust;
pub(super) mod current_voters;
pub(super) mod driver;
pub(super) mod errors;
pub(super) mod fetches;
pub(super) mod join_quorum;
pub(super) mod lost_votes;
pub(crate) mod new_cluster;
pub(crate) mod recovery_decision;
pub(crate) mod recovery_state;
pub(crate) mod recovery_survey;
pub(super) mod replay;
pub(super) mod snapshots;
pub(super) mod start_options;
pub(super) mod state;
pub(super) mod stored_snapshots;
pub(super) mod vote_checks;
