//! One partition in the metadata: its replicas, its leader, and how a change is applied.

use quipu_protocol::ids::{BrokerId, LeaderEpoch};
use serde::{Deserialize, Serialize};

/// The replicas and the leader of a partition (Kafka: `PartitionRegistration`). All other lists
/// have the order of `replicas`, so the same sets give the same bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionState {
    /// All replicas, the preferred leader first. During a reassignment, they include those that are
    /// added and those that are removed.
    pub replicas: Vec<BrokerId>,
    /// The in-sync replicas. If this is empty, no replica is left in sync and there is no leader.
    pub isr: Vec<BrokerId>,
    /// The eligible leader replicas (KIP-966). They are out of sync but still have every committed
    /// record, because the high watermark has not moved without them. They are never in the ISR at
    /// the same time.
    pub elr: Vec<BrokerId>,
    /// The last leader, if the ISR is empty (Kafka keeps the last known leader in this field, too).
    pub last_known_elr: Vec<BrokerId>,
    /// The replicas that a reassignment adds.
    pub adding: Vec<BrokerId>,
    /// The replicas that a reassignment removes once it is complete.
    pub removing: Vec<BrokerId>,
    /// The leader, if there is one. It is always in the ISR.
    pub leader: Option<BrokerId>,
    /// Rises with every election, even if the same broker is elected or none.
    pub leader_epoch: LeaderEpoch,
    /// Rises with every change.
    pub partition_epoch: i32,
}

/// A change of a partition. Fields that are `None` stay as they are (Kafka:
/// `PartitionChangeRecord`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionChange {
    /// The result of an election, which starts a new leader epoch: another leader, the same one, or
    /// none.
    pub leader: Option<Option<BrokerId>>,
    /// The new ISR.
    pub isr: Option<Vec<BrokerId>>,
    /// The new eligible leader replicas.
    pub elr: Option<Vec<BrokerId>>,
    /// The new last known leader.
    pub last_known_elr: Option<Vec<BrokerId>>,
    /// The new replicas.
    pub replicas: Option<Vec<BrokerId>>,
    /// The new list of replicas to add.
    pub adding: Option<Vec<BrokerId>>,
    /// The new list of replicas to remove.
    pub removing: Option<Vec<BrokerId>>,
}

impl PartitionChange {
    /// Returns whether nothing changes.
    pub fn is_nothing(&self) -> bool {
        *self == PartitionChange::default()
    }
}

impl PartitionState {
    /// Creates a new partition. Replicas for which `awake` returns true are in sync at once. If
    /// there are none, the first replica to become available may lead, since there are no records
    /// that it could lack.
    pub fn new(replicas: &[BrokerId], awake: impl Fn(BrokerId) -> bool) -> PartitionState {
        let isr: Vec<BrokerId> = replicas.iter().copied().filter(|b| awake(*b)).collect();
        PartitionState {
            replicas: replicas.to_vec(),
            leader: isr.first().copied(),
            elr: if isr.is_empty() { replicas.to_vec() } else { Vec::new() },
            isr,
            last_known_elr: Vec::new(),
            adding: Vec::new(),
            removing: Vec::new(),
            leader_epoch: LeaderEpoch(0),
            partition_epoch: 0,
        }
    }

    /// Applies a change.
    pub fn apply(&mut self, change: &PartitionChange) {
        let put = |to: &mut Vec<BrokerId>, new: &Option<Vec<BrokerId>>| {
            if let Some(new) = new {
                to.clone_from(new);
            }
        };

        put(&mut self.isr, &change.isr);
        put(&mut self.elr, &change.elr);
        put(&mut self.last_known_elr, &change.last_known_elr);
        put(&mut self.replicas, &change.replicas);
        put(&mut self.adding, &change.adding);
        put(&mut self.removing, &change.removing);

        if let Some(leader) = change.leader {
            self.leader = leader;
            self.leader_epoch.0 += 1;
        }
        self.partition_epoch += 1;
    }

    /// Returns whether a change elects a leader that may lack committed records. Such a leader is
    /// then the only in-sync replica, and was neither in the ISR nor eligible before. (The new
    /// leader at the end of a reassignment was not in the ISR either, but this change, proposed by
    /// a leader, makes it in-sync.)
    pub fn is_unclean(&self, change: &PartitionChange) -> bool {
        let Some(Some(leader)) = change.leader else { return false };
        let alone = change.isr.as_deref() == Some(&[leader]);
        let completes = change.replicas.is_some() && self.leader.is_some();
        alone && !completes && !self.isr.contains(&leader) && !self.elr.contains(&leader)
    }

    /// Returns the change from this state to another one. Two states do not show that the same
    /// leader was elected again; `new_leadership` adds this to the change.
    pub fn difference(&self, to: &PartitionState, new_leadership: bool) -> PartitionChange {
        let list = |old: &Vec<BrokerId>, new: &Vec<BrokerId>| (old != new).then(|| new.clone());
        PartitionChange {
            leader: (new_leadership || self.leader != to.leader).then_some(to.leader),
            isr: list(&self.isr, &to.isr),
            elr: list(&self.elr, &to.elr),
            last_known_elr: list(&self.last_known_elr, &to.last_known_elr),
            replicas: list(&self.replicas, &to.replicas),
            adding: list(&self.adding, &to.adding),
            removing: list(&self.removing, &to.removing),
        }
    }

    /// Returns whether a replica is in sync or eligible to lead, or was so until it crashed.
    pub fn may_lead(&self, broker: BrokerId) -> bool {
        [&self.isr, &self.elr, &self.last_known_elr].iter().any(|list| list.contains(&broker))
    }

    /// Returns the replicas whose logs an election without an ISR starts from: the eligible leader
    /// replicas or, if there are none, the last leader.
    pub fn candidates(&self) -> &[BrokerId] {
        if self.elr.is_empty() { &self.last_known_elr } else { &self.elr }
    }

    /// Returns whether a broker leads, and has followers of which none is in sync or eligible.
    pub fn lacks_successor_of(&self, leader: BrokerId) -> bool {
        self.replicas.len() > 1 && self.isr == [leader] && self.elr.is_empty()
    }

    /// Returns whether a reassignment is in progress.
    pub fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// Returns whether a reassignment only removes replicas.
    pub fn is_lowering_factor(&self) -> bool {
        lowers_factor(&self.adding, &self.removing)
    }

    /// Returns the replicas without those that a reassignment adds. A cancelled reassignment
    /// returns to these.
    pub fn original_replicas(&self) -> Vec<BrokerId> {
        self.replicas.iter().copied().filter(|b| !self.adding.contains(b)).collect()
    }

    /// Returns the number of those replicas.
    pub fn settled_replicas(&self) -> usize {
        self.replicas.len() - self.adding.len()
    }

    /// Returns the replicas without those that a reassignment removes.
    pub fn target_replicas(&self) -> Vec<BrokerId> {
        self.replicas.iter().copied().filter(|b| !self.removing.contains(b)).collect()
    }

    /// Returns whether a broker is in the ISR under another broker as the leader.
    pub fn has_in_sync_follower(&self, broker: BrokerId) -> bool {
        self.leader.is_some_and(|leader| leader != broker) && self.isr.contains(&broker)
    }

    /// Returns whether the preferred leader, which is the first replica, leads.
    pub fn has_preferred_leader(&self) -> bool {
        self.leader.is_some() && self.leader == self.replicas.first().copied()
    }
}

/// Returns whether a reassignment only removes replicas.
pub fn lowers_factor(adding: &[BrokerId], removing: &[BrokerId]) -> bool {
    adding.is_empty() && !removing.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(list: &[i32]) -> Vec<BrokerId> {
        list.iter().copied().map(BrokerId).collect()
    }

    #[test]
    fn new_partition_isr_has_active_brokers_only() {
        let state = PartitionState::new(&ids(&[1, 2, 3]), |b| b.0 != 1);
        assert_eq!((state.isr, state.leader), (ids(&[2, 3]), Some(BrokerId(2))));
        let asleep = PartitionState::new(&ids(&[1, 2]), |_| false);
        assert_eq!((asleep.isr, asleep.elr, asleep.leader), (ids(&[]), ids(&[1, 2]), None));
    }

    #[test]
    fn changes_raise_partition_epoch_and_elections_leader_epoch() {
        let mut state = PartitionState::new(&ids(&[1, 2]), |_| true);
        state.apply(&PartitionChange { isr: Some(ids(&[1])), ..PartitionChange::default() });
        assert_eq!((state.partition_epoch, state.leader_epoch.0), (1, 0));
        state.apply(&PartitionChange {
            leader: Some(Some(BrokerId(1))),
            ..PartitionChange::default()
        });
        state.apply(&PartitionChange { leader: Some(None), ..PartitionChange::default() });
        assert_eq!((state.partition_epoch, state.leader_epoch.0, state.leader), (3, 2, None));
    }

    #[test]
    fn applying_a_difference_gives_the_other_state() {
        let from = PartitionState::new(&ids(&[1, 2, 3]), |_| true);
        let mut to = from.clone();
        to.isr = ids(&[2]);
        to.elr = ids(&[1]);
        to.leader = Some(BrokerId(2));
        to.replicas = ids(&[2, 4, 1, 3]);
        to.adding = ids(&[4]);
        to.removing = ids(&[1, 3]);

        let mut changed = from.clone();
        changed.apply(&from.difference(&to, false));
        to.leader_epoch = LeaderEpoch(1);
        to.partition_epoch = 1;
        assert_eq!(changed, to);
        assert!(
            from.difference(&from, false).is_nothing()
                && !from.difference(&from, true).is_nothing()
        );
    }

    #[test]
    fn election_outside_isr_and_elr_is_unclean() {
        let led = |by: i32, isr: &[i32]| PartitionChange {
            leader: Some(Some(BrokerId(by))),
            isr: Some(ids(isr)),
            ..PartitionChange::default()
        };

        let mut state = PartitionState::new(&ids(&[1, 2, 3]), |_| true);
        state.isr = ids(&[1]);
        state.elr = ids(&[2]);
        state.leader = None;
        assert!(state.is_unclean(&led(3, &[3])));
        assert!(!state.is_unclean(&led(1, &[1])) && !state.is_unclean(&led(2, &[2])));

        let nobody = PartitionChange { leader: Some(None), ..PartitionChange::default() };
        assert!(!state.is_unclean(&nobody));
        let moved = PartitionChange { replicas: Some(ids(&[4])), ..led(4, &[4]) };
        assert!(state.is_unclean(&moved), "a reassignment is given up where nobody leads");
        state.leader = Some(BrokerId(1));
        assert!(!state.is_unclean(&moved), "the end of a reassignment");
    }
}
