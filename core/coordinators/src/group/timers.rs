//! The timers of consumer groups.

use super::records::Id;

/// A timer of a shard.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Alarm {
    /// A member's session timeout. Also for a member id that was given out but not used yet.
    Session { group: Id, member: Id },
    /// The end of the time in which members may join a rebalance.
    Join { group: Id },
    /// The end of the time in which members may sync a new generation.
    Sync { group: Id },
    /// The end of the time in which a member of a consumer group must give up partitions.
    Revocation { group: Id, member: Id },
    /// The next check for expired offsets and groups.
    Expiry,
}

impl Alarm {
    /// Returns the group that the timer belongs to.
    pub(crate) fn group(&self) -> Option<&Id> {
        match self {
            Alarm::Session { group, .. }
            | Alarm::Join { group }
            | Alarm::Sync { group }
            | Alarm::Revocation { group, .. } => Some(group),
            Alarm::Expiry => None,
        }
    }
}

/// All timers of a shard.
pub(crate) type Alarms = crate::coordinator::timers::Alarms<Alarm>;
