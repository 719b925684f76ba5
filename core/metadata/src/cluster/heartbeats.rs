//! Decisions that follow from heartbeats: a broker is fenced, unfenced or shut down (Kafka:
//! `BrokerHeartbeatManager.calculateNextBrokerState`).

use quipu_protocol::ids::{BrokerId, Offset};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::error::ErrorCode;
use serde::{Deserialize, Serialize};

use crate::cluster::liveness::Liveness;
use crate::cluster::records::MetadataRecord;
use crate::cluster::view::ControllerView;

/// A broker's heartbeat to the controller, sent every `broker.heartbeat.interval.ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// The broker.
    pub broker: BrokerId,
    /// Its run.
    pub incarnation: u64,
    /// The first metadata offset that it has not applied yet.
    pub applied: Offset,
    /// Whether it wants to be fenced, because it is not ready yet or its log directory has failed.
    pub wants_fence: bool,
    /// Whether it wants a controlled shutdown.
    pub wants_stop: bool,
}

/// The controller's answer to a heartbeat: the state of the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BrokerControlState {
    /// The broker is fenced.
    Fenced,
    /// The broker may lead and be in sync.
    Active,
    /// The broker is handing over its partitions and must keep running.
    Stopping,
    /// The broker may stop now.
    MayStop,
}

/// Decides what follows from a heartbeat. `end` is the metadata offset after the last decided
/// record.
pub fn heartbeat(
    view: &ControllerView<'_>,
    liveness: &mut Liveness,
    beat: Heartbeat,
    now: Instant,
    end: Offset,
) -> Result<(BrokerControlState, Vec<MetadataRecord>), ErrorCode> {
    check_run(view, beat.broker, beat.incarnation)?;
    let registration = &view.image.brokers()[&beat.broker];
    liveness.touch(beat.broker, beat.incarnation, beat.applied, now);
    if registration.fenced {
        let is_behind = beat.applied <= registration.at
            || liveness.is_from_before_fencing(beat.broker, beat.applied);
        return Ok(heartbeat_of_fenced(view, beat, is_behind));
    }
    if beat.wants_fence {
        return Ok((BrokerControlState::Fenced, fence(view, beat.broker, beat.incarnation)));
    }

    if registration.stopping {
        liveness.stopping(beat.broker, end);
        if !leads(view, beat.broker) && liveness.all_know_of_stop(view.image, beat.broker) {
            return Ok((BrokerControlState::MayStop, fence(view, beat.broker, beat.incarnation)));
        }
        return Ok((BrokerControlState::Stopping, Vec::new()));
    }

    if beat.wants_stop {
        // A broker that died a moment ago must not take over partitions. One that applies a new
        // decision is alive.
        let is_new = liveness.asks_to_stop(beat.broker, end);

        if view.leaves_only_silent(&[beat.broker], &liveness.silent_since_stop(beat.broker)) {
            return Ok((
                BrokerControlState::Stopping,
                if is_new { nothing_new(view) } else { Vec::new() },
            ));
        }

        let records = stop(view, beat.broker, beat.incarnation);
        liveness.stopping(beat.broker, end + records.len() as i64);
        return Ok((BrokerControlState::Stopping, records));
    }

    Ok((BrokerControlState::Active, Vec::new()))
}

fn heartbeat_of_fenced(
    view: &ControllerView<'_>,
    beat: Heartbeat,
    is_behind: bool,
) -> (BrokerControlState, Vec<MetadataRecord>) {
    match (beat.wants_stop, beat.wants_fence || is_behind) {
        (true, _) => (BrokerControlState::MayStop, Vec::new()),
        (false, true) => (BrokerControlState::Fenced, Vec::new()),
        (false, false) => {
            (BrokerControlState::Active, unfence(view, beat.broker, beat.incarnation))
        }
    }
}

/// Checks that a message comes from the registered run of a broker (Kafka: `checkBrokerEpoch`).
pub fn check_run(
    view: &ControllerView<'_>,
    broker: BrokerId,
    incarnation: u64,
) -> Result<(), ErrorCode> {
    match view.image.brokers().get(&broker) {
        None => Err(ErrorCode::BROKER_ID_NOT_REGISTERED),
        Some(registration) if registration.incarnation != incarnation => {
            Err(ErrorCode::STALE_BROKER_EPOCH)
        }
        Some(_) => Ok(()),
    }
}

/// Fences a broker. Its partitions first get other leaders, and it leaves every ISR; where it was
/// the last in-sync replica, it stays eligible to lead. Returns no records if this run is already
/// fenced or not registered (Kafka: `ReplicationControlManager.handleBrokerFenced`).
pub fn fence(view: &ControllerView<'_>, broker: BrokerId, incarnation: u64) -> Vec<MetadataRecord> {
    fence_together(view, &[(broker, incarnation)])
}

/// Fences several brokers that failed at the same time. Otherwise one of them could remain as the
/// only in-sync replica for a moment, and if it never came back, records that the others have as
/// well would be lost.
pub fn fence_together(
    view: &ControllerView<'_>,
    brokers: &[(BrokerId, u64)],
) -> Vec<MetadataRecord> {
    let takes_part = |(broker, incarnation): &&(BrokerId, u64)| {
        view.image.brokers().get(broker).is_some_and(|r| !r.fenced && r.incarnation == *incarnation)
    };
    let leaving: Vec<(BrokerId, u64)> = brokers.iter().filter(takes_part).copied().collect();
    let ids: Vec<BrokerId> = leaving.iter().map(|(broker, _)| *broker).collect();
    let mut records = if ids.is_empty() { Vec::new() } else { view.leave_together(&ids, None) };

    records.extend(
        leaving
            .into_iter()
            .map(|(broker, incarnation)| MetadataRecord::BrokerFenced { broker, incarnation }),
    );

    records
}

fn unfence(view: &ControllerView<'_>, broker: BrokerId, incarnation: u64) -> Vec<MetadataRecord> {
    let mut records = vec![MetadataRecord::BrokerUnfenced { broker, incarnation }];
    records.extend(view.join(broker));
    records
}

/// Returns a decision that changes nothing.
fn nothing_new(view: &ControllerView<'_>) -> Vec<MetadataRecord> {
    let leader = view.image.metadata_leader();
    leader
        .map(|(leader, epoch)| MetadataRecord::LeaderElected { leader, epoch })
        .into_iter()
        .collect()
}

/// Starts a controlled shutdown: from now on the broker leads no partition and is in no ISR
/// (KIP-841).
fn stop(view: &ControllerView<'_>, broker: BrokerId, incarnation: u64) -> Vec<MetadataRecord> {
    let mut records = view.leave(broker, None);
    records.push(MetadataRecord::BrokerStopping { broker, incarnation });
    records
}

fn leads(view: &ControllerView<'_>, broker: BrokerId) -> bool {
    view.image.partitions().any(|(.., state)| state.leader == Some(broker))
}

#[cfg(test)]
mod tests;
