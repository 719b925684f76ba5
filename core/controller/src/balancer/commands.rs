//! The commands of operators to the balancer ([`quipu_base::balancer::command`]).

use std::collections::BTreeSet;

use quipu_base::balancer::command::BalancerCommand;
use quipu_base::balancer::reasons::Exclusion;
use quipu_base::caller::Client;
use quipu_base::config::balancer::BalancerMode;
use quipu_base::security::acl::{CLUSTER, Operation, ResourceType};
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::balancer::state::BalancerRecord;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::quoted::quoted;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::ErrorCode;

use crate::ActiveController;
use crate::balancer::drain_room;
use crate::balancer::standings::Standings;

/// Returns the records for a command.
pub(crate) fn decide(
    metadata: &Metadata,
    controller: &ActiveController,
    client: &Client,
    now: Instant,
    text: &str,
) -> Result<Vec<MetadataRecord>, ApiError> {
    let standings = standings_for(metadata, controller, client, Operation::Alter, now)?;
    let image = standings.image;
    let command = BalancerCommand::parse(text)
        .ok_or_else(|| invalid(format!("The balancer has no command '{}'.", quoted(text))))?;

    let records = match command {
        BalancerCommand::Apply if image.balancer().mode(standings.config) == BalancerMode::Off => {
            return Err(invalid("The balancer is off: set quipu.balancer to advise or on.".into()));
        }
        BalancerCommand::Apply => vec![BalancerRecord::Applying(true)],
        BalancerCommand::Stop => vec![BalancerRecord::Applying(false)],
        BalancerCommand::Release(None) => vec![BalancerRecord::Released(None)],
        BalancerCommand::Release(Some(name)) => {
            let why = || format!("There is no topic '{}'.", quoted(&name));
            let topic =
                image.topic(&name).ok_or_else(|| (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why()))?;
            vec![BalancerRecord::Released(Some(topic.id))]
        }
        BalancerCommand::Drain(brokers) => drain(standings, &brokers.into_iter().collect())?,
        BalancerCommand::Maintain(broker) => vec![maintain(image, broker)?],
        BalancerCommand::Include(broker) => {
            if image.balancer().exclusion(broker).is_none() {
                check_registered(image, broker)?;
            }
            vec![BalancerRecord::ExclusionSet(broker, None)]
        }
    };

    Ok(records.into_iter().map(MetadataRecord::from).collect())
}

/// Returns the state of the brokers, if the cluster has a balancer and the client may use it. That
/// needs the same ACL as reassignments do.
pub(crate) fn standings_for<'a>(
    metadata: &'a Metadata,
    controller: &'a ActiveController,
    client: &Client,
    operation: Operation,
    now: Instant,
) -> Result<Standings<'a>, ApiError> {
    if !metadata.access(client).allows(operation, ResourceType::Cluster, CLUSTER) {
        let why = format!("This needs an ACL for {operation:?} on the cluster.");
        return Err((ErrorCode::CLUSTER_AUTHORIZATION_FAILED, why));
    }
    if metadata.is_alone() {
        return Err(invalid("This broker is a cluster by itself: it has no balancer.".into()));
    }

    Standings::new(metadata.draft(), controller, now).ok_or_else(|| {
        (ErrorCode::NOT_CONTROLLER, "This broker is not the active controller.".into())
    })
}

/// Drains brokers, unless a partition would lose a replica or its records, or has no room.
fn drain(
    standings: Standings<'_>,
    brokers: &BTreeSet<BrokerId>,
) -> Result<Vec<BalancerRecord>, ApiError> {
    let image = standings.image;
    let can_take = |id: &BrokerId| {
        let is_broker = image.brokers().get(id).is_some_and(|it| !it.is_controller_only());
        is_broker
            && !brokers.contains(id)
            && !image.is_cordoned(*id)
            && image.balancer().exclusion(*id) != Some(Exclusion::Emptied)
    };
    let others = image.brokers().keys().filter(|id| can_take(id)).count();
    let mut unknown: BTreeSet<BrokerId> =
        brokers.iter().copied().filter(|id| !image.brokers().contains_key(id)).collect();

    for (topic, partition, state) in image.partitions() {
        let Some(broker) = state.replicas.iter().find(|id| brokers.contains(id)) else { continue };
        unknown.retain(|id| !state.replicas.contains(id));

        let replicas = state.target_replicas();
        let leaving = replicas.iter().filter(|id| brokers.contains(id)).count();
        let free = others - replicas.iter().filter(|id| can_take(id)).count();
        let name = &topic.name;

        if state.leader.is_none() {
            return Err(invalid(format!(
                "{name}-{partition} has no leader, so broker {broker} may have the last copy of its \
                 records. Start its brokers; `quipu cluster health` says which."
            )));
        }
        if others == 0 {
            let why =
                format!("No other broker can take {name}-{partition}. Add one, or lift a cordon.");
            return Err(invalid(why));
        }
        if free < leaving {
            return Err(invalid(format!(
                "{name}-{partition} has {} replicas, and no other broker can take that of broker \
                 {broker}. Add a broker, lift a cordon, or lower the factor with `quipu cluster \
                 reassign --topic {name} --replication-factor {}`.",
                replicas.len(),
                (replicas.len() - leaving + free).max(1)
            )));
        }
    }

    drain_room::check(standings, brokers, can_take).map_err(invalid)?;
    image
        .check_retention_without(&Vec::from_iter(brokers.iter().copied()))
        .map_err(|why| invalid(why.to_string()))?;

    // A voter that was unregistered and has no replicas has only its vote left to give up.
    let known = brokers.iter().filter(|id| !unknown.contains(id));
    let strangers = unknown.iter().filter(|id| !image.voters().contains_key(id));
    strangers.copied().try_for_each(|id| check_registered(image, id))?;

    Ok(known.map(|id| BalancerRecord::ExclusionSet(*id, Some(Exclusion::Draining))).collect())
}

fn maintain(image: &MetadataImage, broker: BrokerId) -> Result<BalancerRecord, ApiError> {
    check_registered(image, broker)?;

    match image.balancer().exclusion(broker) {
        Some(Exclusion::Draining) => Err(invalid(format!(
            "Broker {broker} is being decommissioned. Wait for that, or run `quipu cluster \
             decommission {broker} --cancel`."
        ))),
        Some(Exclusion::Emptied) => Err(invalid(format!(
            "Broker {broker} was emptied, and the end of a maintenance would have it filled again. \
             If that is wanted, run `quipu cluster balance --include {broker}` first."
        ))),
        Some(Exclusion::Maintenance) | None => {
            Ok(BalancerRecord::ExclusionSet(broker, Some(Exclusion::Maintenance)))
        }
    }
}

fn check_registered(image: &MetadataImage, broker: BrokerId) -> Result<(), ApiError> {
    if image.brokers().contains_key(&broker) {
        return Ok(());
    }

    let why =
        format!("The cluster has no broker {broker}; `quipu cluster info` lists its brokers.");
    Err((ErrorCode::BROKER_ID_NOT_REGISTERED, why))
}

fn invalid(why: String) -> ApiError {
    (ErrorCode::INVALID_REQUEST, why)
}
