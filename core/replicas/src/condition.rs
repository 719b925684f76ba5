//! The condition of a replica's log, and the changes that it can go through.
//!
//! ```text
//! Intact ──► Unrepairable ──► Damaged ──► Offline, or AheadOfLeader ──► closed
//!    ▲                           │
//!    └──────── copied anew ──────┘
//! ```
//!
//! A log may skip conditions on its way to the right. One that is offline never serves again: the
//! replica is closed, and a new one takes its place.

use quipu_log::log::Log;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};
use quipu_protocol::time::Instant;

/// Whether a log is damaged, and what follows from that.
#[derive(Debug, PartialEq, Eq)]
pub enum Condition {
    /// No damage is known.
    Intact,
    /// Some records cannot be read, and no other replica has them. All others are served.
    Unrepairable(OnlyCopyDamage),
    /// Some records cannot be read. The others are served until the log is copied from another replica.
    Damaged {
        /// The newest leader epoch in which a leader may know what the log contains.
        known_in: LeaderEpoch,
        /// Set while all followers wait for a batch that cannot be read.
        unreadable_tail: Option<UnreadableTail>,
        /// Set if the log has had damage while it was the only replica, before or since.
        of_only_copy: Option<OnlyCopyDamage>,
    },
    /// Nothing is served, because of damage or a failed directory.
    Offline {
        /// The cause, in words for an operator.
        why: String,
        /// The newest leader epoch in which a leader may know what the log contains.
        known_in: LeaderEpoch,
    },
    /// Nothing is served, because the log has committed records that its leader lacks.
    AheadOfLeader {
        /// The cause and the remedy.
        why: String,
        /// Set if the log was damaged before. Otherwise only an operator removes it.
        known_in: Option<LeaderEpoch>,
    },
}

/// Damage in records that no other replica has.
#[derive(Debug, PartialEq, Eq)]
pub struct OnlyCopyDamage {
    /// A description of the damage.
    why: String,
    /// An offset that the damage lies below.
    below: Offset,
}

/// A batch that no replica can supply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnreadableTail {
    pub(crate) epoch: LeaderEpoch,
    pub(crate) from: Offset,
    /// Since when all followers have waited for it.
    pub(crate) since: Instant,
}

impl Condition {
    /// Returns why the replica is offline, if it is.
    #[inline]
    pub fn why_offline(&self) -> Option<&str> {
        match self {
            Condition::Offline { why, .. } | Condition::AheadOfLeader { why, .. } => Some(why),
            Condition::Intact | Condition::Unrepairable(_) | Condition::Damaged { .. } => None,
        }
    }

    /// Returns whether a log still has damage that no other replica can repair.
    pub fn is_beyond_repair(&self, log: &Log) -> bool {
        self.of_only_copy().is_some_and(|damage| log.start() < damage.below)
    }

    fn of_only_copy(&self) -> Option<&OnlyCopyDamage> {
        match self {
            Condition::Unrepairable(damage) => Some(damage),
            Condition::Damaged { of_only_copy, .. } => of_only_copy.as_ref(),
            Condition::Intact | Condition::Offline { .. } | Condition::AheadOfLeader { .. } => None,
        }
    }

    /// Returns whether the log is to be copied from another replica.
    pub(crate) fn awaits_replacement(&self) -> bool {
        self.known_in().is_some()
    }

    /// Returns whether the log may be replaced now: `me` is neither in the ISR nor in the ELR, and
    /// the leader does not know what the log contains.
    pub(crate) fn may_be_replaced(&self, state: &PartitionState, me: BrokerId) -> bool {
        let is_led_by_another = state.leader.is_some_and(|leader| leader != me);
        let counts = state.isr.contains(&me) || state.elr.contains(&me);

        is_led_by_another
            && !counts
            && self.known_in().is_some_and(|epoch| state.leader_epoch > epoch)
    }

    fn known_in(&self) -> Option<LeaderEpoch> {
        match self {
            Condition::Intact | Condition::Unrepairable(_) => None,
            Condition::Damaged { known_in, .. } | Condition::Offline { known_in, .. } => {
                Some(*known_in)
            }
            Condition::AheadOfLeader { known_in, .. } => *known_in,
        }
    }

    /// Notes damage in the only replica, below an offset. Returns false if there is nothing new to report.
    pub(crate) fn found_unrepairable(&mut self, why: &str, below: Offset) -> bool {
        let is_new = self.of_only_copy().is_none_or(|known| known.why != why);
        let damage = OnlyCopyDamage { why: why.to_owned(), below };

        match self {
            Condition::Intact | Condition::Unrepairable(_) => {
                *self = Condition::Unrepairable(damage)
            }
            Condition::Damaged { of_only_copy, .. } => *of_only_copy = Some(damage),
            Condition::Offline { .. } | Condition::AheadOfLeader { .. } => return false,
        }
        is_new
    }

    /// Notes damage that another replica can repair. Returns false if the log was known to be damaged.
    pub(crate) fn found_damage(&mut self, known_in: LeaderEpoch) -> bool {
        if !matches!(self, Condition::Intact | Condition::Unrepairable(_)) {
            return false;
        }

        let of_only_copy = match std::mem::replace(self, Condition::Intact) {
            Condition::Unrepairable(damage) => Some(damage),
            _ => None,
        };
        *self = Condition::Damaged { known_in, unreadable_tail: None, of_only_copy };
        true
    }

    /// Takes the replica offline.
    pub(crate) fn go_offline(&mut self, why: String, known_in: LeaderEpoch) {
        assert!(self.why_offline().is_none(), "{self:?} goes offline again: {why}");
        *self = Condition::Offline { why, known_in };
    }

    /// Takes a follower offline that would lose committed records.
    pub(crate) fn outran_leader(&mut self, why: String) {
        assert!(self.why_offline().is_none(), "{self:?} has followed a leader");
        *self = Condition::AheadOfLeader { why, known_in: self.known_in() };
    }

    /// Notes that this broker follows the partition in an epoch, so that its leader may learn what the log contains.
    pub(crate) fn followed_in(&mut self, epoch: LeaderEpoch) {
        assert!(self.why_offline().is_none(), "{self:?} follows a leader");

        if let Condition::Damaged { known_in, .. } = self {
            *known_in = epoch.max(*known_in);
        }
    }

    /// Notes that the damaged records are gone, or are being copied anew.
    pub(crate) fn repaired(&mut self) {
        assert!(self.why_offline().is_none(), "{self:?} is repaired in place");
        *self = Condition::Intact;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_of_the_only_copy_outlasts_a_second_replica() {
        let mut condition = Condition::Intact;
        assert!(condition.found_unrepairable("a flipped bit", Offset(9)));
        assert!(condition.found_damage(LeaderEpoch(3)));

        assert!(condition.awaits_replacement());
        assert_eq!(condition.of_only_copy().map(|damage| damage.below), Some(Offset(9)));
    }

    #[test]
    fn damaged_log_that_becomes_the_only_copy_is_reported_once() {
        let mut condition = Condition::Intact;
        assert!(condition.found_damage(LeaderEpoch(3)));

        assert!(condition.found_unrepairable("a flipped bit", Offset(9)));
        assert!(!condition.found_unrepairable("a flipped bit", Offset(9)));
        assert!(condition.awaits_replacement() && condition.of_only_copy().is_some());
    }
}
