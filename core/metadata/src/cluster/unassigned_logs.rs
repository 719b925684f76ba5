//! The rule for a log that is no longer assigned to its broker: it stays until the assigned replicas
//! have shown that they do not need it.
//!
//! The metadata cannot show that. This broker's copy of it may be outdated, and an in-sync replica
//! may have damage that no read has met yet. So the broker asks each assigned replica, which reads
//! its whole log before it confirms. Until then, the log returns if it is assigned again.

use std::collections::BTreeMap;
use std::ops::Range;

use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use serde::{Deserialize, Serialize};

use crate::cluster::features::FeatureLevel;
use crate::cluster::partition::PartitionState;

/// The level from which brokers understand a [`Question`]. Below it, unassigned logs wait.
pub const CONFIRMATION_LEVEL: FeatureLevel = FeatureLevel(15);

/// A broker's question whether it may remove its log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    /// The partition.
    pub log: LogId,
    /// The newest leader epochs of the log with their offsets, in order.
    pub epochs: Vec<(LeaderEpoch, Range<Offset>)>,
}

/// The answer of an in-sync replica that has read its log without damage since it was first asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Confirmation {
    /// The partition.
    pub log: LogId,
    /// The partition epoch in the replica's metadata.
    pub partition_epoch: i32,
    /// The replica's log start offset.
    pub start: Offset,
    /// The end of the last records that both logs have, if they have any in common.
    pub common_end: Option<Offset>,
}

/// What a broker knows about a log that is not assigned to it.
#[derive(Clone, Debug)]
pub struct Evidence<'a> {
    /// The partition in this broker's metadata.
    pub state: &'a PartitionState,
    /// The offsets of the log.
    pub offsets: Range<Offset>,
    /// Its high watermark.
    pub high: Offset,
    /// The leader epoch of its last record, if it has one.
    pub last_epoch: Option<LeaderEpoch>,
    /// Why no comparison could show that its records are elsewhere, if that is so.
    pub doubt: Option<Doubt>,
    /// Whether a leader may have been chosen without its committed records.
    pub may_be_left_behind: bool,
    /// The recent confirmations.
    pub confirmations: BTreeMap<BrokerId, Confirmation>,
}

/// What becomes of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It stays as it is.
    Wait,
    /// It is removed.
    Remove {
        /// From this offset on, its records are uncommitted, and the leader lacks them.
        diverges_at: Offset,
    },
    /// It is set aside for an operator.
    SetAside(Doubt),
}

/// Why a log may have the only copy of its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Doubt {
    #[error("the metadata has neither its partition nor the deletion of its topic")]
    UnknownPartition,
    #[error("it is newer than the metadata, which is probably an older copy")]
    NewerThanMetadata,
    #[error("it is offline, so it cannot be compared with the other replicas")]
    Offline,
    #[error("the broker has no record of having written it, so it may have been put here by hand")]
    Unrecorded,
    #[error("it has records that the leader lacks")]
    LeaderLacksRecords,
}

/// Returns whether all assigned replicas are in sync, and are to stay.
pub fn is_settled(state: &PartitionState) -> bool {
    !state.is_reassigning() && state.isr.len() == state.replicas.len()
}

/// Decides what becomes of a log.
pub fn fate(evidence: &Evidence<'_>) -> Fate {
    let Evidence { state, offsets, .. } = evidence;

    if let Some(doubt) = evidence.doubt {
        return Fate::SetAside(doubt);
    }
    let Some(last_epoch) = evidence.last_epoch else {
        return Fate::Remove { diverges_at: offsets.end };
    };
    // The decision that removes a replica begins a leader epoch.
    if last_epoch >= state.leader_epoch {
        return Fate::SetAside(Doubt::NewerThanMetadata);
    }

    let confirmed = |broker: &BrokerId| {
        evidence.confirmations.get(broker).filter(|it| it.partition_epoch == state.partition_epoch)
    };
    let has_all = is_settled(state) && state.replicas.iter().all(|it| confirmed(it).is_some());
    let Some(leader) = state.leader.as_ref().and_then(confirmed).filter(|_| has_all) else {
        return Fate::Wait;
    };

    // A leader has deleted the records below its start, unless it may never have had them.
    let deleted_below = (!evidence.may_be_left_behind).then_some(leader.start);
    let diverges_at = leader.common_end.or(deleted_below).unwrap_or(offsets.start);
    let diverges_at = diverges_at.clamp(offsets.start, offsets.end);

    // The stored high watermark of a log that has crashed may be too low.
    let committed_below = if evidence.may_be_left_behind { offsets.end } else { evidence.high };
    if diverges_at < committed_below {
        Fate::SetAside(Doubt::LeaderLacksRecords)
    } else {
        Fate::Remove { diverges_at }
    }
}

#[cfg(test)]
mod tests;
