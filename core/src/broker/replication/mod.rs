//! Replication between a leader and its followers.

mod disk_reads;
pub(super) mod follower;
pub(super) mod isr_log;
pub(super) mod leader;
mod old_records;
pub(super) mod state;
pub(super) mod throttle;
