//! The replicas that the replication quotas apply to (KIP-73).

use quipu_metadata::Metadata;
use quipu_protocol::ids::{BrokerId, LogId};

use crate::replication::Replication;

/// Returns whether this broker is throttled as the leader of a partition, towards replicas that
/// are not in sync.
pub(crate) fn throttles_leader(metadata: &Metadata, log: LogId) -> bool {
    let config = metadata.topic_configs().get(&log.topic);
    config.is_some_and(|c| c.leaders_throttled.has(log.partition, metadata.me()))
}

/// Returns whether this broker is throttled as a follower of a partition, and is not in sync.
pub(crate) fn throttles_follower(metadata: &Metadata, log: LogId) -> bool {
    is_throttled_at(metadata, metadata.me(), log)
        && metadata.image().partition(log).is_some_and(|state| !state.isr.contains(&metadata.me()))
}

/// Returns whether a follower's own quota applies to a partition while it is not in sync.
pub(crate) fn is_throttled_at(metadata: &Metadata, follower: BrokerId, log: LogId) -> bool {
    let config = metadata.topic_configs().get(&log.topic);
    config.is_some_and(|c| c.followers_throttled.has(log.partition, follower))
}

/// Applies changed rates or throttled replicas, and checks everything that waits again.
pub(crate) fn throttle_changed(metadata: &Metadata, replication: &mut Replication) {
    replication.throttle.set(&metadata.config().cluster);
    replication.serving.quota_changed();
    let waited = replication.throttle.release_all();
    waited.into_iter().for_each(|(log, leader)| replication.followed_changed(leader, log));
}

/// Handles a changed ISR: replicas that wait for a quota may not have to wait any more.
pub(crate) fn throttled_isr_changed(replication: &mut Replication, log: LogId) {
    replication.serving.isr_changed(log);
    if let Some(leader) = replication.throttle.release(log) {
        replication.followed_changed(leader, log);
    }
}
