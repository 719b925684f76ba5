//! Adds and removes the voters of the metadata quorum.

use std::time::{Duration, Instant};

use quipu_client::Target;
use quipu_protocol::wire::messages::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
use quipu_protocol::wire::messages::remove_raft_voter::{
    RemoveRaftVoterRequest, RemoveRaftVoterResponse,
};
use quipu_protocol::wire::{ErrorCode, Request, Response};

use super::cluster_view::ClusterView;
use crate::connection::Connection;
use crate::error::{AdminError, BrokerError};

/// The pause before a request is sent again while another change of the voters is in progress.
const PAUSE: Duration = Duration::from_millis(250);

/// Gives a broker a vote.
pub async fn add(cluster: &Connection, id: i32) -> Result<(), AdminError> {
    let view = describe_cluster(cluster).await?;
    let request = AddRaftVoterRequest {
        cluster_id: view.cluster_id.clone(),
        timeout_ms: cluster.timeout_ms(),
        voter_id: id,
        voter_directory_id: directory(&view, id),
        ..Default::default()
    };

    let answer = |r: AddRaftVoterResponse| (r.error_code, r.error_message);
    change(cluster, request.into(), answer).await
}

/// Removes a broker's vote.
pub async fn remove(cluster: &Connection, id: i32) -> Result<(), AdminError> {
    let view = describe_cluster(cluster).await?;
    let request = RemoveRaftVoterRequest {
        cluster_id: view.cluster_id.clone(),
        voter_id: id,
        voter_directory_id: directory(&view, id),
    };
    let answer = |r: RemoveRaftVoterResponse| (r.error_code, r.error_message);
    change(cluster, request.into(), answer).await
}

async fn describe_cluster(cluster: &Connection) -> Result<ClusterView, AdminError> {
    let metadata = cluster.metadata(Some(&[])).await?;
    let view = ClusterView::describe(cluster, &metadata).await;
    match &view.quorum {
        Ok(_) => Ok(view),
        Err(none) => Err(AdminError::QuorumUnknown(none.clone())),
    }
}

/// Returns the id of the log directory with which the broker is in the quorum, or zeros if it is
/// not known.
fn directory(view: &ClusterView, id: i32) -> [u8; 16] {
    let replicas = view.quorum.iter().flat_map(|quorum| quorum.replicas());
    let mut its = replicas.filter(|(_, replica)| replica.replica_id == id);
    its.next().map(|(_, replica)| replica.replica_directory_id).unwrap_or_default()
}

/// Requests a change until it is made. Only one voter can change at a time.
async fn change<R>(
    cluster: &Connection,
    request: Request,
    answer: impl Fn(R) -> (ErrorCode, Option<String>),
) -> Result<(), AdminError>
where
    R: TryFrom<Response>,
{
    let until = Instant::now() + cluster.timeout;
    loop {
        let (code, why) = answer(cluster.send(Target::Any, request.clone()).await?);
        match code {
            ErrorCode::NONE => return Ok(()),
            ErrorCode::REQUEST_TIMED_OUT if Instant::now() < until => {
                tokio::time::sleep(PAUSE).await
            }
            code => return Err(BrokerError::new(code, why.as_deref()).into()),
        }
    }
}
