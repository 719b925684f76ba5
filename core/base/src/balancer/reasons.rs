//! The reasons for which the balancer moves a partition or avoids a broker. The metadata stores them.

use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

/// Why a broker gets no replicas from the balancer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Exclusion {
    /// It is being decommissioned: it is cordoned, and all its replicas move to others.
    Draining,
    /// Others lead its partitions, and its replicas wait for it however long it is away.
    Maintenance,
    /// An operator has moved all its replicas away.
    Emptied,
}

/// Why a partition moves, the most urgent first.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, IntoStaticStr,
)]
#[strum(serialize_all = "snake_case")]
pub enum Reason {
    /// A broker is being decommissioned.
    Drain,
    /// A broker, or one of its disks, has been gone for too long.
    Heal,
    /// A disk is too full.
    Disk,
    /// Its replicas can span more racks.
    Racks,
    /// A broker has too many replicas of its topic.
    TopicReplicas,
    /// A broker has too many replicas in all.
    Replicas,
    /// A broker has too many bytes.
    Bytes,
    /// A broker is the preferred leader of too many partitions. Nothing is copied.
    Leaders,
}

impl Reason {
    /// Returns whether the move takes a replica away from a broker that leaves.
    pub fn is_evacuation(self) -> bool {
        matches!(self, Reason::Drain | Reason::Heal)
    }

    /// Returns a word for programs.
    pub fn name(self) -> &'static str {
        self.into()
    }
}
