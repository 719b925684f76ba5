//! The log directories: their space, speed and failures, and the logs that each one has.

pub(crate) mod backpressure;
pub(crate) mod disk_budget;
pub(crate) mod disk_errors;
pub(crate) mod disk_reports;
pub(crate) mod disk_timing;
pub(crate) mod failing_logs;
pub(crate) mod log_placement;
pub(crate) mod move_copy;
pub(crate) mod move_state;
pub(crate) mod moves;
pub(crate) mod offline_dirs;
pub(crate) mod space_checks;
pub(crate) mod truncate_retry;
pub(crate) mod usage_reports;
