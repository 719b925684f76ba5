//! Takes brokers out of their cluster. The controller moves their replicas, and the metadata has all
//! the state, so the work can be taken up again at any point.

use std::time::Instant;

use quipu_base::balancer::command::BalancerCommand;
use quipu_client::Target;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::metadata::MetadataResponse;
use quipu_protocol::wire::messages::unregister_broker::{
    UnregisterBrokerRequest, UnregisterBrokerResponse,
};

use crate::balancer;
use crate::cluster_view::ClusterView;
use crate::configs::Mode;
use crate::connection::Connection;
use crate::error::{AdminError, BrokerError};

/// A quorum of so many voters survives the loss of one.
const ENOUGH_VOTERS: usize = 3;

/// What is left to do until some brokers have left.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The number of their replicas.
    pub replicas: usize,
    /// Those of them that have a vote.
    pub voters: Vec<i32>,

    /// The brokers that get a vote in their place.
    pub new_voters: Vec<i32>,
    /// The number of voters in the end.
    pub voters_left: usize,
}

/// Returns what is left to do. Fails if a partition would lose a replica or its records, or the
/// metadata its last voter.
pub async fn plan(cluster: &Connection, brokers: &[i32]) -> Result<Plan, AdminError> {
    drain(cluster, brokers, Mode::Validate).await?;

    let metadata = cluster.metadata(None).await?;
    let view = ClusterView::describe(cluster, &metadata).await;
    let quorum = view.quorum.as_ref().map_err(|why| AdminError::QuorumUnknown(why.clone()))?;
    let all_voters = quorum.state.current_voters.iter().map(|voter| voter.replica_id);
    let (voters, staying): (Vec<i32>, Vec<i32>) = all_voters.partition(|id| brokers.contains(id));

    let new_voters = successors(&view, brokers, &voters, &staying);
    let voters_left = staying.len() + new_voters.len();
    if let Some(broker) = voters.first().filter(|_| voters_left == 0) {
        return Err(AdminError::LastVoter { broker: *broker });
    }

    Ok(Plan { replicas: replicas_on(&metadata, brokers), voters, new_voters, voters_left })
}

/// Cordons the brokers, and has the controller move their replicas.
pub async fn drain(cluster: &Connection, brokers: &[i32], mode: Mode) -> Result<(), AdminError> {
    let command = BalancerCommand::Drain(brokers.iter().copied().map(BrokerId).collect());
    balancer::command(cluster, command, mode).await
}

/// Unregisters emptied brokers. Those that were unregistered before only stop being drained.
pub async fn unregister(cluster: &Connection, brokers: &[i32]) -> Result<(), AdminError> {
    let until = Instant::now() + cluster.timeout;

    for broker in brokers {
        loop {
            match unregister_one(cluster, brokers, *broker).await {
                Err(AdminError::BrokerDown(_)) if Instant::now() < until => {
                    tokio::time::sleep(balancer::PAUSE).await
                }
                done => break done?,
            }
        }
    }
    Ok(())
}

async fn unregister_one(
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

fn replicas_on(metadata: &MetadataResponse, brokers: &[i32]) -> usize {
    let partitions = metadata.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.flat_map(|it| &it.replica_nodes).filter(|id| brokers.contains(id)).count()
}

/// Returns the running brokers that take over votes, so that three voters remain. Those in racks
/// without a voter come first. No broker takes the place of a dedicated controller.
fn successors(view: &ClusterView, leaving: &[i32], voters: &[i32], staying: &[i32]) -> Vec<i32> {
    let broker = |id: &i32| view.brokers.iter().find(|it| it.id == *id);
    let vacant = voters.iter().filter_map(broker).count();
    let wanted = vacant.min(ENOUGH_VOTERS.saturating_sub(staying.len()));

    let mut chosen: Vec<i32> = Vec::new();
    for _ in 0..wanted {
        let voting = || staying.iter().chain(&chosen);
        let running =
            view.brokers.iter().filter(|it| !it.fenced && !view.silent.contains_key(&it.id));
        let free =
            running.filter(|it| !leaving.contains(&it.id) && voting().all(|id| *id != it.id));

        let next =
            free.min_by_key(|it| voting().filter_map(broker).any(|voter| voter.rack == it.rack));
        chosen.extend(next.map(|it| it.id));
    }
    chosen
}
