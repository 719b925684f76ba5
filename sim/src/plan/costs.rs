//! What bytes and syncs cost in a plan. Unlike faults, costs last for the whole run.

use serde::{Deserialize, Serialize};

/// The speeds of the links between brokers and of their disks. Clients are near their brokers.
/// Reads, the cleaner and the steps of a broker cost nothing extra.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Costs {
    /// The round trip between two brokers, in microseconds.
    pub round_trip_us: u64,
    /// The bandwidth from one broker to another.
    pub link_bytes_per_s: u64,
    /// The time of a sync, in microseconds. Files that are synced together count once.
    pub sync_us: u64,
    /// The bandwidth of each broker's disk.
    pub disk_bytes_per_s: Vec<u64>,
}

/// What a cluster must achieve under the heavy load of a plan.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Expectations {
    /// Whether leaders and in-sync replicas must stay as they are.
    pub is_stable: bool,
    /// The time from which all replicas must be in sync, in milliseconds.
    pub in_sync_at_ms: Option<u64>,
    /// The fewest records that must be acknowledged during the load.
    pub least_records: Option<u64>,
    /// The time at which the balancer must have made all lost replicas again, in milliseconds.
    #[serde(default)]
    pub healed_at_ms: Option<u64>,
}

/// Returns the microseconds that so many bytes take at a bandwidth.
pub fn transfer_us(bytes: u64, bytes_per_s: u64) -> u64 {
    bytes * 1_000_000 / bytes_per_s.max(1)
}
