//! AlterPartition: a leader requests another ISR, as a compare-and-set on both epochs (Kafka:
//! `ReplicationControlManager.alterPartition`, KIP-497, KIP-841, KIP-903).

use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId};
use quipu_protocol::wire::error::ErrorCode;

use crate::cluster::heartbeats::check_run;
use crate::cluster::leader_selection::Target;
use crate::cluster::partition::{PartitionChange, PartitionState};
use crate::cluster::records::MetadataRecord;
use crate::cluster::view::ControllerView;

/// A replica, with the run of its broker that the leader has seen catch up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IsrMember {
    /// The replica.
    pub broker: BrokerId,
    /// The incarnation under which it fetches.
    pub incarnation: u64,
}

/// A leader's request for another ISR.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlterPartition {
    /// The partition.
    pub log: LogId,
    /// The leader, with its current run.
    pub leader: IsrMember,
    /// The epoch in which it leads.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch that the request is based on.
    pub partition_epoch: i32,
    /// The requested ISR, which includes the leader.
    pub isr: Vec<IsrMember>,
}

/// Decides an ISR change. One that completes a reassignment may elect another leader.
///
/// If the partition already has this ISR and the request is based on an older partition epoch, no
/// record is returned. So a request whose answer was lost can be repeated (KAFKA-14144).
pub fn alter_partition(
    view: &ControllerView<'_>,
    asked: &AlterPartition,
) -> Result<Option<MetadataRecord>, ErrorCode> {
    check_run(view, asked.leader.broker, asked.leader.incarnation)?;
    let topic = view.image.topic_by_id(asked.log.topic).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
    let state = view.image.partition(asked.log).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
    check_epochs(state, asked)?;

    let isr: Vec<BrokerId> = asked.isr.iter().map(|m| m.broker).collect();
    let same = isr.len() == state.isr.len() && state.isr.iter().all(|b| isr.contains(b));
    if same && asked.partition_epoch == state.partition_epoch {
        // Only the partition epoch changes. This tells the leader that its earlier proposals can no
        // longer be applied.
        return Ok(Some(MetadataRecord::partition_changed(asked.log, PartitionChange::default())));
    }

    if same {
        return Ok(None);
    }
    if asked.partition_epoch < state.partition_epoch {
        return Err(ErrorCode::INVALID_UPDATE_VERSION);
    }

    check_isr(view, state, asked)?;
    let target = Target { isr, ..Target::of(state) };
    Ok(view.change((topic, asked.log.partition, state), target, None))
}

fn check_epochs(state: &PartitionState, asked: &AlterPartition) -> Result<(), ErrorCode> {
    // The leader knows newer metadata than this controller, so another controller must be active by
    // now (KAFKA-14154).
    if asked.leader_epoch > state.leader_epoch || asked.partition_epoch > state.partition_epoch {
        return Err(ErrorCode::NOT_CONTROLLER);
    }
    if asked.leader_epoch < state.leader_epoch {
        return Err(ErrorCode::FENCED_LEADER_EPOCH);
    }

    if state.leader != Some(asked.leader.broker) {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    Ok(())
}

fn check_isr(
    view: &ControllerView<'_>,
    state: &PartitionState,
    asked: &AlterPartition,
) -> Result<(), ErrorCode> {
    if !asked.isr.iter().any(|m| m.broker == asked.leader.broker) {
        return Err(ErrorCode::INVALID_REQUEST);
    }

    for (i, member) in asked.isr.iter().enumerate() {
        let is_repeated = asked.isr[..i].iter().any(|m| m.broker == member.broker);
        if is_repeated || !state.replicas.contains(&member.broker) {
            return Err(ErrorCode::INVALID_REQUEST);
        }
    }

    for member in &asked.isr {
        let registration = view.image.brokers().get(&member.broker);
        // A broker that has restarted since its replica caught up may have another disk (KIP-903).
        let same_run = registration.filter(|it| it.incarnation == member.incarnation);
        if !same_run.is_some_and(|it| it.is_active()) {
            return Err(ErrorCode::INELIGIBLE_REPLICA);
        }
    }

    Ok(())
}

#[cfg(test)]
mod tests;
