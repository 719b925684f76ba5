//! `quipu cluster add-voter` and `remove-voter`: change the voters of the metadata quorum.

use std::time::{Duration, Instant};

use clap::Args;
use quipu_client::Target;
use quipu_core::wire::messages::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
use quipu_core::wire::messages::remove_raft_voter::{
    RemoveRaftVoterRequest, RemoveRaftVoterResponse,
};
use quipu_core::wire::{ErrorCode, Request, Response};

use super::cluster_view::ClusterView;
use super::remote::{Answer, Cluster, Failed, Remote, put, told};

/// The pause before a request is sent again while another change of the voters is in progress.
const PAUSE: Duration = Duration::from_millis(250);

/// Flags of `quipu cluster add-voter` and `remove-voter`.
#[derive(Args, Debug)]
pub(crate) struct VoterArgs {
    /// The id of the broker
    #[arg(value_name = "ID")]
    broker: i32,
    #[command(flatten)]
    remote: Remote,
}

/// Gives a broker a vote.
pub(crate) async fn add(args: VoterArgs) -> Result<(), Failed> {
    let cluster = args.remote.open();
    let id = args.broker;
    let view = look(&cluster).await?;
    let request = AddRaftVoterRequest {
        cluster_id: view.cluster_id.clone(),
        timeout_ms: i32::try_from(args.remote.timeout.as_millis()).unwrap_or(i32::MAX),
        voter_id: id,
        voter_directory_id: directory(&view, id),
        ..Default::default()
    };
    let answer = |r: AddRaftVoterResponse| (r.error_code, r.error_message);
    change(&cluster, request.into(), answer).await?;
    put(format!("broker {id} votes in the metadata quorum. Add it to --voters of every broker"));
    Ok(())
}

/// Removes a broker's vote.
pub(crate) async fn remove(args: VoterArgs) -> Result<(), Failed> {
    let cluster = args.remote.open();
    let id = args.broker;
    let view = look(&cluster).await?;
    let request = RemoveRaftVoterRequest {
        cluster_id: view.cluster_id.clone(),
        voter_id: id,
        voter_directory_id: directory(&view, id),
    };
    let answer = |r: RemoveRaftVoterResponse| (r.error_code, r.error_message);
    change(&cluster, request.into(), answer).await?;
    put(format!("broker {id} has no vote any more. Remove it from --voters of every broker"));
    Ok(())
}

async fn look(cluster: &Cluster) -> Result<ClusterView, Failed> {
    let none: Vec<String> = Vec::new();
    let metadata = cluster.metadata(Some(&none)).await?;
    let view = ClusterView::look(cluster, &metadata).await;
    match &view.quorum {
        Ok(_) => Ok(view),
        Err(none) => Err(Failed::one(format!("the metadata quorum is not known: {}", none.why))),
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
    cluster: &Cluster,
    request: Request,
    answer: impl Fn(R) -> (ErrorCode, Option<String>),
) -> Result<(), Failed>
where
    Response: Answer<R>,
{
    let until = Instant::now() + cluster.timeout;
    loop {
        let (code, why) = answer(cluster.ask(Target::Any, request.clone()).await?);
        match code {
            ErrorCode::NONE => return Ok(()),
            ErrorCode::REQUEST_TIMED_OUT if Instant::now() < until => {
                tokio::time::sleep(PAUSE).await
            }
            code => return Err(Failed::one(told(code, why.as_deref()))),
        }
    }
}
