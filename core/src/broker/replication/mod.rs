//! Replication between a leader and its followers.

pub(super) mod disk_reads;
pub(super) mod follower;
pub(super) mod follower_log;
pub(super) mod follower_truncation;
pub(super) mod high_watermark;
pub(super) mod isr_log;
pub(super) mod leader;
pub(super) mod old_records;
pub(super) mod preferred_read_replica;
pub(super) mod state;
pub(super) mod throttle;
pub(super) mod throttled_replicas;
