//! The bounds of queues, caches, reads and steps that no config changes.
//!
//! A broker works with any value from 1 on, only more slowly. Production always has the defaults.
//! Simulations are too small to reach those, so they draw tiny ones.

use serde::{Deserialize, Serialize};

/// The size of the largest batch that a leader accepts in a cluster, so that it fits into a frame between
/// brokers.
pub const LARGEST_BATCH: usize = 104 << 20;

/// The internal bounds of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Bounds {
    /// The bytes appended to a broker after which the recovery point advances, whatever the time.
    /// They bound what a recovery reads.
    pub checkpoint_bytes: usize,
    /// The most bytes that are read at once when a log is replayed, so that a step stays short.
    pub replay_bytes: usize,
    /// The most bytes of the metadata log in one answer to another node of the quorum.
    pub metadata_fetch_bytes: usize,
    /// The bytes of a fetch response that each partition on disk gets, before any of them gets
    /// more.
    pub fetch_from_disk_bytes: usize,
    /// The bytes that may wait for the disk. Beyond that, clients wait.
    pub disk_backlog_bytes: usize,
    /// The bytes from leaders that may wait for the disk. Beyond that, this broker fetches no more
    /// until it has synced some.
    pub follower_backlog_bytes: usize,
    /// The most bytes in one round of writes. On a slow disk, rounds and the followers' backlog
    /// shrink in proportion.
    pub round_bytes: usize,
    /// The size in bytes of a read from disk for a share group.
    pub share_read_bytes: usize,
    /// The most partitions in all fetch sessions together. They take about 30 MiB.
    pub session_partitions: usize,
    /// The most records of a coordinator in one batch.
    #[serde(rename = "facts_in_a_batch")] // Stored plans of the simulator have this name.
    pub records_in_a_batch: usize,
    /// The most logs that one wake handles, so that a step stays short with ten thousand logs.
    pub logs_per_wake: usize,
    /// The most partitions that get a leader, or return to their preferred one, at once. The rest
    /// follow a moment later.
    pub elections_at_once: usize,
    /// The most partitions of internal topics that get more replicas at once. The others follow
    /// when the new replicas of these are in sync.
    pub extensions_at_once: usize,
    /// The most damaged partitions in one message to the controller.
    pub damaged_at_once: usize,
    /// The most partitions in one report of logs to the controller.
    pub reports_at_once: usize,
    /// The most requests of clients that wait for a decision of the active controller.
    pub forwarded_requests: usize,
    /// The most requests to other brokers that wait for a response. Beyond that, new ones fail at
    /// once, and are tried again later.
    pub broker_requests: usize,
    /// The most requests that wait for the end of an earlier transaction.
    pub transaction_requests: usize,
    /// The most requests for metadata that wait while a leader is in doubt. Others are answered at
    /// once.
    pub metadata_requests: usize,
}

impl Default for Bounds {
    fn default() -> Bounds {
        Bounds {
            checkpoint_bytes: 64 << 20,
            replay_bytes: 1 << 20,
            metadata_fetch_bytes: 1 << 20,
            fetch_from_disk_bytes: 1 << 20,
            disk_backlog_bytes: 64 << 20,
            follower_backlog_bytes: 16 << 20,
            round_bytes: 16 << 20,
            share_read_bytes: 512 << 10,
            session_partitions: 200_000,
            records_in_a_batch: 1_000,
            logs_per_wake: 256,
            elections_at_once: 256,
            extensions_at_once: 1_000,
            damaged_at_once: 1_000,
            reports_at_once: 1_000,
            forwarded_requests: 1_000,
            broker_requests: 20_000,
            transaction_requests: 10_000,
            metadata_requests: 1_000,
        }
    }
}

/// The most bytes that a batch of the broker's own logs may decompress to. The broker does not
/// compress them, but a tool may have written compressed ones.
pub const MAX_REPLAYED_BATCH_BYTES: usize = 64 << 20;
