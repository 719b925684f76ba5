//! Leader elections that a client requests or that restore preferred leaders (Kafka:
//! `ReplicationControlManager.electLeaders`, `maybeBalancePartitionLeaders`).

use std::collections::BTreeMap;

use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::error::ErrorCode;

use crate::cluster::api_error::ApiError;
use crate::cluster::forced_elections::is_vouched_for;
use crate::cluster::leader_selection::{Election, Target};
use crate::cluster::partition::PartitionState;
use crate::cluster::records::MetadataRecord;
use crate::cluster::view::ControllerView;

/// Decides an ElectLeaders request for one partition: elects the preferred leader, or any leader
/// where there is none (KIP-183, KIP-460).
pub fn elect(
    view: &ControllerView<'_>,
    topic: &str,
    partition: i32,
    election: Election,
) -> Result<MetadataRecord, ApiError> {
    let Some(place) = view.find(topic, partition) else {
        let why = match view.image.topic(topic) {
            Some(_) => format!("No such partition as {}-{partition}", quoted(topic)),
            None => format!("No such topic as {}", quoted(topic)),
        };
        return Err((ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why));
    };

    let state = place.2;
    let needless = match election {
        Election::Preferred => state.has_preferred_leader(),
        Election::Online | Election::Unclean | Election::Chosen(_) => state.leader.is_some(),
    };

    if needless {
        return Err((
            ErrorCode::ELECTION_NOT_NEEDED,
            "Leader election not needed for topic partition.".into(),
        ));
    }

    let record = view.change(place, Target::of(state), Some(election));
    record.ok_or_else(|| match election {
        Election::Preferred => (
            ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
            "The preferred leader was not available. It is down, or not in sync.".into(),
        ),
        Election::Online | Election::Unclean | Election::Chosen(_) => (
            ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE,
            "No replica that may lead is available.".into(),
        ),
    })
}

/// Why a replica was chosen for a partition without a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Choice {
    /// A comparison has shown that it has at least the records of the eligible leader replicas.
    Compared,
    /// An operator accepts that absent replicas may have more records.
    Forced,
}

/// Elects a chosen replica. Followers give up committed records only after an election from outside
/// the eligible leader replicas, so a first record changes those to say which kind this one is.
pub fn elect_chosen(
    view: &ControllerView<'_>,
    log: LogId,
    leader: BrokerId,
    choice: Choice,
) -> Vec<MetadataRecord> {
    let Some(topic) = view.image.topic_by_id(log.topic) else { return Vec::new() };
    let Some(state) = view.image.partition(log) else { return Vec::new() };

    let is_eligible = |broker: &BrokerId| match choice {
        Choice::Compared => {
            state.elr.contains(broker) || *broker == leader && !state.elr.is_empty()
        }
        Choice::Forced => false,
    };
    let elr = state.replicas.iter().copied().filter(is_eligible).collect();
    let mut prepared = PartitionState { elr, ..state.clone() };

    // The winner reports a loss, unless the last leader vouches for it.
    if choice == Choice::Forced {
        prepared.last_known_elr.clear();
    } else if prepared.elr.is_empty() && !is_vouched_for(leader, view.image, &prepared) {
        prepared.last_known_elr = vec![leader];
    }

    let mut records = Vec::new();
    if prepared != *state {
        let change = state.difference(&prepared, false);
        records.push(MetadataRecord::partition_changed(log, change));
    }

    let election = Some(Election::Chosen(leader));
    records.extend(view.change((topic, log.partition, &prepared), Target::of(state), election));
    records
}

/// Elects leaders for partitions without one, where a replica may lead by now. This runs every
/// `unclean.leader.election.interval.ms` and after topic configs have changed (Kafka:
/// `ReplicationControlManager.maybeElectUncleanLeaders`). Returns at most `limit` records.
pub fn elect_leaderless(view: &ControllerView<'_>, limit: usize) -> Vec<MetadataRecord> {
    let leaderless = view.image.partitions().filter(|(.., state)| state.leader.is_none());
    let elected = leaderless.filter_map(|place| view.change(place, Target::of(place.2), None));
    elected.take(limit).collect()
}

/// Clears eligible leader replicas after `min.insync.replicas` was lowered, because leaders commit
/// without them from now on. `view` must have the new configs. Append the records in the same
/// batch, after those that change the configs. Also completes the cancellations that 1.0.0 has begun.
pub fn settle_eligible(view: &ControllerView<'_>) -> Vec<MetadataRecord> {
    // A controller of 1.0.0 leaves a cancelled replica both added and removed, until it is checked.
    let is_cancelled = |it: &PartitionState| it.adding.iter().any(|b| it.removing.contains(b));
    let held = view.image.partitions().filter(|(.., it)| !it.elr.is_empty() || is_cancelled(it));

    held.filter_map(|place| view.change(place, Target::of(place.2), None)).collect()
}

/// Returns leadership to preferred leaders that may lead, for brokers whose share of lost
/// leaderships exceeds `over_percent` (`leader.imbalance.per.broker.percentage`). Brokers that are
/// not `fit` get nothing back.
///
/// Returns at most `limit` records and leaves the rest to the next call (Kafka:
/// `MAX_ELECTIONS_PER_IMBALANCE`, 1000).
pub fn rebalance(
    view: &ControllerView<'_>,
    over_percent: u32,
    limit: usize,
    fit: impl Fn(BrokerId) -> bool,
) -> Vec<MetadataRecord> {
    let wanting = imbalanced(view, over_percent);
    let preferred = |state: &PartitionState| state.replicas.first().copied();
    let chosen = view.image.partitions().filter(|(.., state)| {
        let wants = |broker| wanting.contains(&broker) && fit(broker);
        is_misled(state) && preferred(state).is_some_and(wants)
    });

    let moved = chosen.filter_map(|place| {
        let record = view.change(place, Target::of(place.2), Some(Election::Preferred))?;

        // If the preferred leader may not lead yet, another election is of no use.
        let MetadataRecord::PartitionChanged { change, .. } = &record else { return None };
        (change.leader == Some(preferred(place.2))).then_some(record)
    });

    moved.take(limit).collect()
}

/// Returns whether the partition has a leader other than the preferred one.
fn is_misled(state: &PartitionState) -> bool {
    state.leader.is_some() && !state.has_preferred_leader()
}

/// Returns the brokers that do not lead more than `percent` of the partitions where they are
/// preferred.
fn imbalanced(view: &ControllerView<'_>, percent: u32) -> Vec<BrokerId> {
    let mut counts: BTreeMap<BrokerId, (u64, u64)> = BTreeMap::new();
    for (.., state) in view.image.partitions() {
        if let Some(preferred) = state.replicas.first() {
            let (all, misled) = counts.entry(*preferred).or_default();
            *all += 1;
            *misled += u64::from(is_misled(state));
        }
    }

    let over = |(all, misled): (u64, u64)| misled * 100 > all * u64::from(percent);
    counts.into_iter().filter(|(_, count)| over(*count)).map(|(broker, _)| broker).collect()
}

#[cfg(test)]
mod tests;
