//! The active controller: it decides the changes of the metadata, and appends them to its log.

pub(super) mod activation;
pub(super) mod balancer;
pub(super) mod clock_checks;
pub(super) mod compaction_watermarks;
pub(super) mod config_changes;
pub(super) mod config_owners;
mod config_subscriptions;
pub(super) mod cordons;
pub(super) mod decide;
pub(super) mod failing_leaders;
pub(super) mod feature_level;
pub(super) mod fence_requests;
pub(super) mod fencing;
pub(super) mod heartbeats;
pub(super) mod isr_changes;
pub(super) mod leader_balance;
pub(super) mod log_comparisons;
pub(super) mod log_reports;
pub(super) mod messages;
pub(super) mod mutation_quota;
pub(super) mod pending_fences;
pub(super) mod registrations;
pub(super) mod replication_factor;
pub(super) mod security_changes;
pub(super) mod state;
pub(super) mod topic_creation;
pub(super) mod voter_upkeep;
