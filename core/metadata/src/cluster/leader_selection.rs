//! Chooses the leader, the ISR and the eligible leader replicas of a partition, from the state that
//! is wanted (Kafka: `PartitionChangeBuilder`, KIP-966).

use std::collections::BTreeSet;

use quipu_protocol::ids::BrokerId;

use crate::cluster::default_replicas::MinIsrRule;
use crate::cluster::partition::{PartitionChange, PartitionState, lowers_factor};

/// How a leader is chosen (Kafka: `PartitionChangeBuilder.Election`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// The preferred leader if it may lead, otherwise as `Online`.
    Preferred,
    /// The current leader as long as it may lead, otherwise the first replica that may.
    Online,
    /// As `Online`. If no replica may lead, the first one that is available, although records are
    /// lost.
    Unclean,
    /// This replica, which a comparison of the logs has chosen for a partition without a leader.
    Chosen(BrokerId),
}

/// The conditions of a partition change.
#[derive(Clone, Copy)]
pub struct ChangeContext<'a> {
    /// Returns whether a broker may lead: after this decision it is registered, not fenced, and not
    /// shutting down.
    pub acceptable: &'a dyn Fn(BrokerId) -> bool,
    /// `min.insync.replicas` of the topic.
    pub min_isr: MinIsrRule,
    /// How a leader is chosen.
    pub election: Election,
    /// The replica that has lost records, if there is one.
    pub lost: Option<Lost>,
}

/// A replica that has lost records that it had acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lost {
    /// It may have lost the last records: it went down before they were synced (KIP-966: an unclean
    /// shutdown).
    Some(BrokerId),
    /// It has lost all records: it has a new disk.
    All(BrokerId),
}

impl Lost {
    /// Returns the broker that has lost records.
    pub fn broker(self) -> BrokerId {
        match self {
            Lost::Some(broker) | Lost::All(broker) => broker,
        }
    }
}

/// The wanted state of a partition. The leader and the eligible leader replicas are derived from
/// it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// All replicas, the preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// The ISR.
    pub isr: Vec<BrokerId>,
    /// The replicas that a reassignment adds.
    pub adding: Vec<BrokerId>,
    /// The replicas that a reassignment removes.
    pub removing: Vec<BrokerId>,
}

impl Target {
    /// Returns the current state of a partition as its target.
    pub fn of(state: &PartitionState) -> Target {
        Target {
            replicas: state.replicas.clone(),
            isr: state.isr.clone(),
            adding: state.adding.clone(),
            removing: state.removing.clone(),
        }
    }

    /// Removes a broker from the ISR.
    pub fn without(mut self, broker: BrokerId) -> Target {
        self.isr.retain(|b| *b != broker);
        self
    }
}

/// Returns the change that brings a partition to its target, or `None` if there is none.
pub fn change(
    state: &PartitionState,
    mut target: Target,
    context: &ChangeContext<'_>,
) -> Option<PartitionChange> {
    // A replication factor is lowered only once the replicas that stay have read their logs. A
    // replica that is added has checked every record that it has copied.
    let may_complete = !lowers_factor(&target.adding, &target.removing);
    if may_complete {
        target.complete();
    }
    let mut next = PartitionState {
        isr: ordered(&target.replicas, |b| target.isr.contains(&b)),
        adding: ordered(&target.replicas, |b| target.adding.contains(&b)),
        removing: ordered(&target.replicas, |b| target.removing.contains(&b)),
        replicas: target.replicas,
        ..state.clone()
    };

    keep_eligible(state, &mut next, context);
    elect(state, &mut next, context);
    if may_complete {
        complete_after_election(&mut next);
    }

    if commits(&next, context) {
        // From now on the high watermark moves without the replicas that are out of sync. Kafka's
        // builder keeps them in the ELR until the next change; if one of them were elected in
        // between, records committed since would be lost.
        next.elr.clear();
    }

    remember_leader(state, &mut next, context.lost);
    // A removed replica must not continue as one under the same leader epoch.
    let drops = state.replicas.iter().any(|b| !next.replicas.contains(b));
    let change = state.difference(&next, drops);
    (!change.is_nothing()).then_some(change)
}

/// Completes a reassignment whose only remaining replica was just elected. No follower will join
/// the ISR and do that.
fn complete_after_election(next: &mut PartitionState) {
    let mut target = Target::of(next);
    target.complete();

    next.replicas = target.replicas;
    next.isr = target.isr;
    next.adding = target.adding;
    next.removing = target.removing;
}

/// Returns the replicas for which `is` holds, in the order of `replicas`.
fn ordered(replicas: &[BrokerId], is: impl Fn(BrokerId) -> bool) -> Vec<BrokerId> {
    replicas.iter().copied().filter(|b| is(*b)).collect()
}

/// Returns whether enough replicas are in sync for the high watermark to move.
fn commits(state: &PartitionState, context: &ChangeContext<'_>) -> bool {
    context.min_isr.of_partition(state).check(state.isr.len(), state.replicas.len()).is_ok()
}

/// Sets the eligible leader replicas. While the ISR is smaller than min.insync.replicas, the high
/// watermark does not move. So a replica that leaves the ISR still has all committed records
/// (Kafka: `maybePopulateTargetElr`).
fn keep_eligible(state: &PartitionState, next: &mut PartitionState, context: &ChangeContext<'_>) {
    if commits(next, context) {
        return next.elr.clear();
    }
    let lost = context.lost.map(Lost::broker);
    let had: BTreeSet<BrokerId> = state.elr.iter().chain(&state.isr).copied().collect();
    next.elr =
        ordered(&next.replicas, |b| had.contains(&b) && !next.isr.contains(&b) && Some(b) != lost);
}

/// Elects the leader, and changes the ISR if the election requires it.
fn elect(state: &PartitionState, next: &mut PartitionState, context: &ChangeContext<'_>) {
    if let Election::Chosen(leader) = context.election {
        let is_eligible = next.elr.contains(&leader);
        next.elr.retain(|b| is_eligible && *b != leader);
        next.isr = vec![leader];
        next.leader = Some(leader);
        return;
    }
    if awaits_comparison(state, next, context) {
        next.leader = None;
        return;
    }

    // In-sync replicas may lead or, if there are none, the eligible ones.
    let may = |b: BrokerId| {
        (next.isr.contains(&b) || next.isr.is_empty() && next.elr.contains(&b))
            && (context.acceptable)(b)
    };
    let preferred =
        next.replicas.first().copied().filter(|_| context.election == Election::Preferred);
    let clean = preferred.into_iter().chain(state.leader).chain(next.replicas.iter().copied());
    if let Some(leader) = clean.into_iter().find(|b| may(*b)) {
        next.leader = Some(leader);
        if next.isr.is_empty() {
            next.isr = vec![leader];
            next.elr.retain(|b| *b != leader);
        }
        return;
    }
    let forced = last_leader(state, next, context).or_else(|| {
        let mut there = next.replicas.iter().copied().filter(|b| (context.acceptable)(*b));
        there.next().filter(|_| context.election == Election::Unclean)
    });
    next.leader = forced;
    if let Some(leader) = forced {
        next.isr = vec![leader];
        next.elr = Vec::new();
    }
}

/// Returns whether a replica outside the ISR could lead, and must first be compared with the
/// others.
fn awaits_comparison(
    state: &PartitionState,
    next: &PartitionState,
    context: &ChangeContext<'_>,
) -> bool {
    let has_candidate = next.elr.iter().any(|b| (context.acceptable)(*b))
        || last_leader(state, next, context).is_some();

    next.replicas.len() > 1 && next.isr.is_empty() && has_candidate
}

/// Returns the last known leader if it is back and no replica has all committed records any more.
/// Of all replicas, it has the most (KIP-966, balanced recovery). Kafka's builder elects it even
/// while it is away.
fn last_leader(
    state: &PartitionState,
    next: &PartitionState,
    context: &ChangeContext<'_>,
) -> Option<BrokerId> {
    let [last] = state.last_known_elr[..] else { return None };
    let gone = matches!(context.lost, Some(Lost::All(b)) if b == last);
    let alone = next.isr.is_empty() && next.elr.is_empty();
    (alone && !gone && next.replicas.contains(&last) && (context.acceptable)(last)).then_some(last)
}

/// Remembers the last leader while the partition has none, unless that broker has a new disk and so
/// no records (Kafka: `maybeUpdateLastKnownLeader`).
fn remember_leader(state: &PartitionState, next: &mut PartitionState, lost: Option<Lost>) {
    if next.leader.is_some() {
        return next.last_known_elr.clear();
    }

    if let Some(leader) = state.leader {
        next.last_known_elr = vec![leader];
    }

    let replicas = &next.replicas;
    let gone = |b: BrokerId| matches!(lost, Some(Lost::All(l)) if l == b) || !replicas.contains(&b);
    next.last_known_elr.retain(|b| !gone(*b));
}

#[cfg(test)]
mod tests;
