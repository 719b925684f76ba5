//! How many partitions fit into the memory of the active controller. Only new partitions are
//! checked: those that exist always open.

use quipu_protocol::wire::error::ErrorCode;

use crate::cluster::api_error::ApiError;

/// The memory that each broker needs for each partition of the cluster.
const METADATA_KIB: u64 = 1;
/// The memory that a broker needs for each of its replicas, once it was written to.
const REPLICA_KIB: u64 = 8;

/// The memory of a process, and the replicas in it.
#[derive(Clone, Copy, Debug)]
pub struct PartitionMemory {
    /// The most bytes that the process may use.
    pub limit_bytes: u64,
    /// The number of its replicas, or `None` for a dedicated controller.
    pub replicas: Option<usize>,
}

impl PartitionMemory {
    /// Checks that `new` partitions fit beside the `existing` ones of the cluster. Each may get a
    /// replica here. Partitions may take half of the memory: requests, records and groups need the
    /// rest.
    ///
    /// # Errors
    /// POLICY_VIOLATION, with the arithmetic.
    pub fn check(&self, existing: usize, new: usize) -> Result<(), ApiError> {
        let partitions = (existing + new) as u64;
        let replicas = self.replicas.map_or(0, |replicas| (replicas + new) as u64);

        let needed_kib = partitions * METADATA_KIB + replicas * REPLICA_KIB;
        if needed_kib <= self.limit_bytes / 1024 / 2 {
            return Ok(());
        }

        let why = format!(
            "Not enough memory for {new} more partitions: the controller would need {partitions} \
             partitions x {METADATA_KIB} KiB + {replicas} own replicas x {REPLICA_KIB} KiB = {} \
             MiB, more than half of its limit of {} MiB. Delete topics, or restart the brokers \
             with more memory.",
            needed_kib.div_ceil(1024),
            self.limit_bytes >> 20
        );
        Err((ErrorCode::POLICY_VIOLATION, why))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_may_take_half_of_the_memory() {
        let broker = PartitionMemory { limit_bytes: 18 << 20, replicas: Some(1_000) };
        assert!(broker.check(1_000, 24).is_ok());

        let (_, why) = broker.check(1_000, 25).unwrap_err();
        assert!(
            why.contains("1025 partitions x 1 KiB + 1025 own replicas x 8 KiB = 10 MiB"),
            "{why}"
        );
    }

    #[test]
    fn dedicated_controller_needs_only_the_metadata() {
        let controller = PartitionMemory { limit_bytes: 18 << 20, replicas: None };

        assert!(controller.check(9_000, 216).is_ok());
        assert!(controller.check(9_000, 217).is_err());
    }
}
