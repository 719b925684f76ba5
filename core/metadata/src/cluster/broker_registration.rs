//! Decisions about cluster membership: brokers register, and dead ones are unregistered (Kafka:
//! `ClusterControlManager`).
//!
//! A dedicated controller is an ordinary broker that registers without an address for clients, so
//! heartbeats, votes and upgrades need no second path.

use std::collections::BTreeSet;

use quipu_protocol::ids::{BrokerId, Offset};
use quipu_protocol::quoted::quoted;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::error::ErrorCode;
use serde::{Deserialize, Serialize};

use crate::cluster::api_error::ApiError;
use crate::cluster::leader_selection::Lost;
use crate::cluster::liveness::Liveness;
use crate::cluster::records::MetadataRecord;
use crate::cluster::registered_broker::{DirectoryId, Endpoint, PeerAddress, Registration};
use crate::cluster::view::ControllerView;

/// A broker's request to register with the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistrationRequest {
    /// The cluster id that it has on disk.
    pub cluster_id: String,
    /// Its id.
    pub broker: BrokerId,
    /// The run of its process.
    pub incarnation: u64,
    /// Its data directory.
    pub directory: DirectoryId,
    /// Its addresses for clients. A dedicated controller has none.
    pub endpoints: Vec<Endpoint>,
    /// Its address for other brokers.
    pub peer: PeerAddress,
    /// `broker.rack`. Without it, the broker keeps its rack; an empty one removes that.
    pub rack: Option<String>,
    /// Whether its logs may lack records that it has acknowledged as a replica. This happens if it
    /// acknowledges before it syncs and went down without a clean checkpoint. It never happens with
    /// synced durability.
    pub lost_tail: bool,
}

/// Decides a registration. `at` is the metadata offset of its first record. Returns no records if
/// the broker is already registered. The broker is fenced until it has caught up with its
/// registration (Kafka: `ClusterControlManager.registerBroker`).
///
/// If another run with the same id is alive, the request is refused, unless both have the same data
/// directory and the same address. Two processes cannot share those, so in that case the older run
/// has ended and there is no need to wait for its session (Kafka waits). At another address, the
/// directory may be a copy that runs beside its original, unless that has announced its stop.
pub fn register(
    view: &ControllerView<'_>,
    liveness: &mut Liveness,
    request: &RegistrationRequest,
    now: Instant,
    at: Offset,
) -> Result<Vec<MetadataRecord>, ApiError> {
    check(view, request)?;
    let before = view.image.brokers().get(&request.broker);
    if let Some(before) = before {
        if is_same(before, request) {
            liveness.touch(request.broker, request.incarnation, Offset(0), now);
            return Ok(Vec::new());
        }

        let other_disk = before.directory.is_some_and(|d| d != request.directory);
        let other_address = before.peer.as_ref().is_some_and(|peer| *peer != request.peer);
        let may_be_copy = other_address && !before.stopping;
        if (other_disk || may_be_copy) && liveness.lives(request.broker, before.incarnation, now) {
            let why = format!(
                "Another broker is registered with id {} and is alive. If this one was given a \
                 new data directory or address, try again when the session of the other one has \
                 ended.",
                request.broker
            );
            return Err((ErrorCode::DUPLICATE_BROKER_REGISTRATION, why));
        }
    }

    let rack = rack(before, request).map(str::to_owned);
    let mut records = view.leave(request.broker, lost(before, request));
    records.push(MetadataRecord::BrokerRegistered {
        broker: request.broker,
        incarnation: request.incarnation,
        at: at + records.len() as i64,
        directory: request.directory,
        endpoints: request.endpoints.clone(),
        peer: request.peer.clone(),
        rack,
    });

    liveness.touch(request.broker, request.incarnation, Offset(0), now);
    Ok(records)
}

/// Returns what a broker has lost since it was last in an ISR. A node that was a single broker
/// until now has not registered a directory, so it is assumed to have the same one. Nothing is
/// known about the disk of an unknown broker.
fn lost(before: Option<&Registration>, request: &RegistrationRequest) -> Option<Lost> {
    let same_disk = before.is_some_and(|b| b.directory.is_none_or(|d| d == request.directory));
    if !same_disk {
        return Some(Lost::All(request.broker));
    }
    request.lost_tail.then_some(Lost::Some(request.broker))
}

fn is_same(before: &Registration, request: &RegistrationRequest) -> bool {
    before.incarnation == request.incarnation
        && before.directory == Some(request.directory)
        && before.endpoints == request.endpoints
        && before.peer.as_ref() == Some(&request.peer)
        && before.rack.as_deref() == rack(Some(before), request)
}

fn rack<'a>(before: Option<&'a Registration>, request: &'a RegistrationRequest) -> Option<&'a str> {
    request.rack.as_deref().or_else(|| before?.rack.as_deref()).filter(|it| !it.is_empty())
}

fn check(view: &ControllerView<'_>, request: &RegistrationRequest) -> Result<(), ApiError> {
    if let Some(ours) = view.image.cluster_id().filter(|ours| *ours != request.cluster_id) {
        let why = format!(
            "Broker {} belongs to cluster '{}', this is cluster '{ours}'; start it with an empty \
             data directory, and without another quipu.cluster.id (CLUSTER_ID), to join.",
            request.broker,
            quoted(&request.cluster_id)
        );
        return Err((ErrorCode::INCONSISTENT_CLUSTER_ID, why));
    }

    let names: BTreeSet<&str> = request.endpoints.iter().map(|e| e.listener.as_str()).collect();
    if names.is_empty() {
        check_controller(view, request.broker)?;
    } else if names.len() != request.endpoints.len() {
        let why = "Each listener of a broker needs its own name.";
        return Err((ErrorCode::INVALID_REGISTRATION, why.into()));
    }

    let mut others = view.image.brokers().iter().filter(|(id, _)| **id != request.broker);
    match others.find(|(_, r)| r.directory == Some(request.directory)) {
        Some((other, _)) => Err((
            ErrorCode::DUPLICATE_BROKER_REGISTRATION,
            format!("The data directory of broker {} belongs to broker {other}.", request.broker),
        )),
        None => Ok(()),
    }
}

/// Checks that a node may register as a dedicated controller.
fn check_controller(view: &ControllerView<'_>, node: BrokerId) -> Result<(), ApiError> {
    let nodes = view.image.brokers();
    if nodes.get(&node).is_some_and(Registration::is_controller_only) {
        return Ok(());
    }
    if let Some((topic, index, _)) =
        view.image.partitions().find(|(.., state)| state.replicas.contains(&node))
    {
        let why = format!(
            "Node {node} has process.roles=controller, but it holds a replica of {}-{index}; \
             start it as a broker, and run `quipu cluster reassign --from {node}` first.",
            topic.name
        );
        return Err((ErrorCode::INVALID_REGISTRATION, why));
    }

    Ok(())
}

/// Decides to remove a broker from the cluster, even if it is running (Kafka:
/// `ReplicationControlManager.unregisterBroker`). It leaves the eligible leader replicas, because a
/// broker that returns with its id may have another disk.
///
/// # Errors
/// Fails if the broker is not registered, or if no other replica may lead one of its partitions:
/// the records that only it has would be lost without need. (Kafka keeps it as the last in-sync
/// replica, and lets it lead when it comes back, on any disk.) Also fails if the cluster's retention
/// would be shorter without it.
pub fn unregister(
    view: &ControllerView<'_>,
    broker: BrokerId,
) -> Result<Vec<MetadataRecord>, ApiError> {
    let Some(registration) = view.image.brokers().get(&broker) else {
        let why = format!("Broker ID {broker} is not currently registered.");
        return Err((ErrorCode::BROKER_ID_NOT_REGISTERED, why));
    };

    if let Some((topic, partition)) = only_here(view, broker) {
        let why = match registration.fenced {
            false => format!(
                "Broker {broker} is running, and no other replica has all committed records of \
                 {topic}-{partition}; reassign that partition first."
            ),
            true => format!(
                "No other replica has all committed records of {topic}-{partition}. Start broker \
                 {broker}, and run `quipu cluster reassign --from {broker} --wait`. If it is lost \
                 for good, delete the topic, or give up those records: run `quipu cluster \
                 reassign --from {broker}`, then `quipu cluster elect --unclean -t {topic}`."
            ),
        };

        return Err((ErrorCode::INVALID_REQUEST, why));
    }

    view.image
        .check_retention_without(&[broker])
        .map_err(|why| (ErrorCode::INVALID_REQUEST, why.to_string()))?;

    let mut records = view.leave(broker, Some(Lost::All(broker)));
    records
        .push(MetadataRecord::BrokerUnregistered { broker, incarnation: registration.incarnation });
    Ok(records)
}

/// Returns a partition that no other broker may lead, if there is one.
fn only_here<'a>(view: &ControllerView<'a>, broker: BrokerId) -> Option<(&'a str, i32)> {
    let others = |list: &[BrokerId]| list.iter().any(|id| *id != broker);
    let mut all = view.image.partitions();
    let found = all.find(|(.., state)| {
        (state.isr.contains(&broker) || state.elr.contains(&broker))
            && !others(&state.isr)
            && !others(&state.elr)
    });

    found.map(|(topic, partition, _)| (topic.name.as_str(), partition))
}

#[cfg(test)]
mod tests;
