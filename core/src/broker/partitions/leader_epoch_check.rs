//! Fences requests whose leader epoch is older or newer than the partition's (KIP-320).

use crate::broker::partitions::replica_type::Replica;
use crate::wire::ErrorCode;

/// Checks the leader epoch that a client knows. With another epoch, the client must look up the
/// leader again (KIP-320).
pub(crate) fn check_epoch(partition: &Replica, known: i32) -> Result<(), ErrorCode> {
    match known {
        -1 => Ok(()),
        older if older < partition.epoch.0 => Err(ErrorCode::FENCED_LEADER_EPOCH),
        newer if newer > partition.epoch.0 => Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
        _ => Ok(()),
    }
}
