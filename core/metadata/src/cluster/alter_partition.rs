//! AlterPartition: a leader requests another ISR, as a compare-and-set on both epochs (Kafka:
//! `ReplicationControlManager.alterPartition`, KIP-497, KIP-841, KIP-903).

use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId};
use quipu_protocol::wire::error::ErrorCode;

use crate::cluster::api_error::ApiError;
use crate::cluster::heartbeats::check_run;
use crate::cluster::leader_selection::Target;
use crate::cluster::partition::{PartitionChange, PartitionState};
use crate::cluster::records::MetadataRecord;
use crate::cluster::view::{ControllerView, Movement, PartitionPlace};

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

/// Decides an ISR change. Returns the record and the resulting state. If this change completes a
/// reassignment, the new state may name another leader; the caller then answers NEW_LEADER_ELECTED.
///
/// If the partition already has this ISR and the request is based on an older partition epoch, no
/// record is returned. So a request whose answer was lost can be repeated (KAFKA-14144).
pub fn alter_partition(
    view: &ControllerView<'_>,
    asked: &AlterPartition,
) -> Result<(Option<MetadataRecord>, PartitionState), ApiError> {
    check_run(view, asked.leader.broker, asked.leader.incarnation)?;
    let place = find(view, asked.log)?;
    let state = place.2;
    check_epochs(state, asked)?;

    let isr: Vec<BrokerId> = asked.isr.iter().map(|m| m.broker).collect();
    let same = isr.len() == state.isr.len() && state.isr.iter().all(|b| isr.contains(b));
    if same && asked.partition_epoch == state.partition_epoch {
        // Only the partition epoch changes. This tells the leader that its earlier proposals can no
        // longer be applied.
        let mut next = state.clone();
        let change = PartitionChange::default();
        next.apply(&change);

        let record = MetadataRecord::PartitionChanged {
            topic: asked.log.topic,
            partition: asked.log.partition,
            change,
        };

        return Ok((Some(record), next));
    }

    if same {
        return Ok((None, state.clone()));
    }
    if asked.partition_epoch < state.partition_epoch {
        let why =
            format!("The partition has changed since; its epoch is {}.", state.partition_epoch);
        return Err((ErrorCode::INVALID_UPDATE_VERSION, why));
    }

    check_isr(view, state, asked)?;
    let target = Target { isr, ..Target::of(state) };
    let record = view.change(place, target, None, Movement::default());
    let mut next = state.clone();

    if let Some(MetadataRecord::PartitionChanged { change, .. }) = &record {
        next.apply(change);
    }
    Ok((record, next))
}

fn find<'a>(view: &ControllerView<'a>, log: LogId) -> Result<PartitionPlace<'a>, ApiError> {
    let Some(topic) = view.image.topic_by_id(log.topic) else {
        return Err((
            ErrorCode::UNKNOWN_TOPIC_ID,
            format!("There is no topic with id {}.", log.topic),
        ));
    };

    let state = usize::try_from(log.partition).ok().and_then(|index| topic.partitions.get(index));
    let unknown = || {
        let why = format!("Topic '{}' has no partition {}.", topic.name, log.partition);
        (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why)
    };

    Ok((topic, log.partition, state.ok_or_else(unknown)?))
}

fn check_epochs(state: &PartitionState, asked: &AlterPartition) -> Result<(), ApiError> {
    // The leader knows newer metadata than this controller, so another controller must be active by
    // now (KAFKA-14154).
    if asked.leader_epoch > state.leader_epoch || asked.partition_epoch > state.partition_epoch {
        let why = "The request names a later epoch than this controller knows; ask the active \
                   controller.";
        return Err((ErrorCode::NOT_CONTROLLER, why.into()));
    }
    if asked.leader_epoch < state.leader_epoch {
        let why = format!("The partition is in leader epoch {}.", state.leader_epoch);
        return Err((ErrorCode::FENCED_LEADER_EPOCH, why));
    }

    if state.leader != Some(asked.leader.broker) {
        let why = format!("Broker {} does not lead the partition.", asked.leader.broker);
        return Err((ErrorCode::INVALID_REQUEST, why));
    }
    Ok(())
}

fn check_isr(
    view: &ControllerView<'_>,
    state: &PartitionState,
    asked: &AlterPartition,
) -> Result<(), ApiError> {
    let refused = |why: String| Err((ErrorCode::INVALID_REQUEST, why));
    if !asked.isr.iter().any(|m| m.broker == asked.leader.broker) {
        return refused("The requested ISR does not contain the leader.".into());
    }

    for (i, member) in asked.isr.iter().enumerate() {
        if !state.replicas.contains(&member.broker) {
            return refused(format!("Broker {} is not a replica of the partition.", member.broker));
        }
        if asked.isr[..i].iter().any(|m| m.broker == member.broker) {
            return refused(format!("The ISR names broker {} twice.", member.broker));
        }
    }

    for member in &asked.isr {
        let registration = view.image.brokers().get(&member.broker);
        let flaw = match registration {
            None => "is not registered",
            Some(r) if r.fenced => "is fenced",
            Some(r) if r.stopping => "is shutting down",
            // The replica was in sync before its broker restarted. Its disk may be a different one
            // now (KIP-903).
            Some(r) if r.incarnation != member.incarnation => {
                "has been started again since it caught up"
            }
            Some(_) => continue,
        };

        return Err((ErrorCode::INELIGIBLE_REPLICA, format!("Broker {} {flaw}.", member.broker)));
    }

    Ok(())
}

#[cfg(test)]
mod tests;
