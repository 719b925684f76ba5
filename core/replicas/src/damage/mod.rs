//! Logs that are damaged, outdated or truncated: finding, reporting and replacing them.

pub(crate) mod damaged_logs;
pub(crate) mod diverged_tails;
pub(crate) mod election_reports;
pub(crate) mod loss_ledger;
pub(crate) mod loss_reports;
pub(crate) mod outdated_logs;
pub(crate) mod salvaged_transactions;
pub(crate) mod scrub_state;
pub(crate) mod scrubber;
pub(crate) mod staying_replicas;
pub(crate) mod truncation_reports;
pub(crate) mod unreadable_tails;
