//! Fences requests whose leader epoch is older or newer than the partition's (KIP-320).

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::replica_type::Replica;
use crate::ids::LogId;
use crate::wire::ErrorCode;

/// Returns a partition that this broker leads in the epoch that a client knows. A follower also
/// tells the client that its epoch is wrong, as in Kafka.
pub(crate) fn led_in_epoch<'a>(
    metadata: &Metadata,
    logs: &'a Logs,
    log: LogId,
    known: i32,
) -> Result<&'a Replica, ErrorCode> {
    check_epoch(logs.readable(metadata, log).map_err(|(code, _)| code)?, known)?;

    logs.usable(metadata, log).map_err(|(code, _)| code)
}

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
