//! Takes brokers out of their cluster. The controller moves their replicas, and the metadata has all
//! the state, so the work can be taken up again at any point.

use std::time::Instant;

use quipu_base::balancer::command::BalancerCommand;
use quipu_base::balancer::decommission::{LastVoter, Member, VoterChanges};
use quipu_base::health::observations::BrokerView;
use quipu_client::Target;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::unregister_broker::{
    UnregisterBrokerRequest, UnregisterBrokerResponse,
};

use crate::balancer;
use crate::brokers::replicas_on;
use crate::cluster_view::ClusterView;
use crate::configs::Mode;
use crate::connection::Connection;
use crate::error::{AdminError, BrokerError};

/// What is left to do until some brokers have left.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The number of their replicas.
    pub replicas: usize,
    /// The changes of the voters.
    pub voters: VoterChanges,
}

/// Returns what is left to do. Fails if a partition would lose a replica or its records, or the
/// metadata its last voter.
pub async fn plan(cluster: &Connection, brokers: &[i32]) -> Result<Plan, AdminError> {
    drain(cluster, brokers, Mode::Validate).await?;

    let metadata = cluster.metadata(None).await?;
    let view = ClusterView::describe(cluster, &metadata).await;
    let quorum = view.quorum.as_ref().map_err(|why| AdminError::QuorumUnknown(why.clone()))?;
    let voters: Vec<i32> = quorum.state.current_voters.iter().map(|it| it.replica_id).collect();
    let member = |it: &BrokerView| Member {
        id: it.id,
        rack: it.rack.clone(),
        is_running: !it.fenced && !view.silent.contains_key(&it.id),
    };
    let members: Vec<Member> = view.brokers.iter().map(member).collect();

    let voters = VoterChanges::plan(&members, &voters, brokers)
        .map_err(|LastVoter(broker)| AdminError::LastVoter { broker })?;
    Ok(Plan { replicas: replicas_on(&metadata, brokers), voters })
}

/// Cordons the brokers, and has the controller move their replicas.
pub async fn drain(cluster: &Connection, brokers: &[i32], mode: Mode) -> Result<(), AdminError> {
    let command = BalancerCommand::Drain(brokers.iter().copied().map(BrokerId).collect());
    balancer::command(cluster, command, mode).await
}

/// Unregisters one of the emptied brokers. If it was unregistered before, it only stops being
/// drained.
pub async fn unregister(
    cluster: &Connection,
    leaving: &[i32],
    broker: i32,
) -> Result<(), AdminError> {
    let until = Instant::now() + cluster.timeout;

    loop {
        match try_to_unregister(cluster, leaving, broker).await {
            Err(AdminError::BrokerDown(_)) if Instant::now() < until => {
                tokio::time::sleep(balancer::PAUSE).await
            }
            done => return done,
        }
    }
}

async fn try_to_unregister(
    cluster: &Connection,
    leaving: &[i32],
    broker: i32,
) -> Result<(), AdminError> {
    // A broker that is unregistered stops answering, so the request goes through one that stays.
    let metadata = cluster.metadata(Some(&[])).await?;
    let staying = metadata.brokers.iter().find(|it| !leaving.contains(&it.node_id));
    let target = staying.map_or(Target::Controller, |it| Target::Broker(BrokerId(it.node_id)));

    let request = UnregisterBrokerRequest { broker_id: broker };
    let response: UnregisterBrokerResponse = cluster.send(target, request).await?;

    if response.error_code != ErrorCode::BROKER_ID_NOT_REGISTERED {
        return Ok(BrokerError::check(response.error_code, response.error_message.as_deref())?);
    }

    if balancer::exclusion(&balancer::status(cluster).await?, broker).is_some() {
        balancer::command(cluster, BalancerCommand::Include(BrokerId(broker)), Mode::Apply).await?;
    }
    Ok(())
}
