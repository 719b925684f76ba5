//! Replication between a leader and its followers.

pub(super) mod apply_truncation;
pub(super) mod disk_reads;
pub(super) mod follower;
pub(super) mod follower_log;
pub(super) mod isr_log_lines;
pub(super) mod leader;
pub(super) mod leader_updates;
pub(super) mod old_records;
mod paced_copies;
pub(super) mod preferred_read_replica;
pub(super) mod state;
pub(super) mod throttle;
pub(super) mod throttled_replicas;
