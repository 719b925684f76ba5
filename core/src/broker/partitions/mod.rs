//! The logs on this broker: appends, leadership, truncation, checkpoints and cleanup.

pub(super) mod access_failures;
mod backlog;
mod backpressure;
pub(super) mod checkpoints;
pub(super) mod commit;
pub(super) mod compaction;
pub(super) mod compaction_reports;
pub(super) mod compaction_state;
pub(super) mod damaged_logs;
pub(super) mod disk_errors;
pub(super) mod disk_space;
pub(super) mod disk_stall;
pub(super) mod disk_timing;
mod diverged_tails;
pub(super) mod failing_logs;
pub(super) mod lane;
pub(super) mod log_reporting;
pub(super) mod log_reports;
pub(super) mod log_start;
pub(super) mod outdated_logs;
pub(super) mod roles;
pub(super) mod space_checks;
pub(super) mod stray_logs;
pub(super) mod truncate_retry;
pub(super) mod truncation_reports;
mod unreadable_tails;
