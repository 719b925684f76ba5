//! RemoveRaftVoter (KIP-853): an operator removes a broker's vote.
//!
//! `quipu.voters` gives a removed voter no vote until it is added again, so its id may stay in the
//! lists.

use std::collections::BTreeMap;

use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::{ApiError, split_result};
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::registered_broker::DirectoryId;
use quipu_metadata::quorum::Quorum;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::remove_raft_voter::{
    RemoveRaftVoterRequest, RemoveRaftVoterResponse,
};
use quipu_step::request_context::RequestContext;

use crate::{ActiveController, NodeView, voter_upkeep};

/// Handles RemoveRaftVoter.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    request: &RemoveRaftVoterRequest,
) {
    let decided = remove_voter(metadata, controller, node, request, context.step.now.mono);
    let (records, error_code, error_message) = split_result(decided);
    let response = RemoveRaftVoterResponse { error_code, error_message, ..Default::default() };

    controller.decide_and_answer(context, metadata, records, response.into());
}

fn remove_voter(
    metadata: &Metadata,
    controller: &ActiveController,
    node: NodeView,
    request: &RemoveRaftVoterRequest,
    now: Instant,
) -> Result<Vec<MetadataRecord>, ApiError> {
    voter_upkeep::check_cluster(metadata, request.cluster_id.as_deref())?;

    let broker = BrokerId(request.voter_id);
    let directory = request.voter_directory_id;
    let image = metadata.draft();
    let mut voters = image.voters().clone();
    if voters.remove(&broker).filter(|now| voter_upkeep::is_meant(directory, *now)).is_none() {
        let ids: Vec<String> = image.voters().keys().map(ToString::to_string).collect();
        let why = format!(
            "Broker {broker} has no vote with that directory. The voters are {}.",
            ids.join(", ")
        );
        return Err((ErrorCode::VOTER_NOT_FOUND, why));
    }

    if voters.is_empty() {
        let why = format!("Broker {broker} is the only voter. Give another broker a vote first.");
        return Err((ErrorCode::INVALID_REQUEST, why));
    }

    voter_upkeep::check_voters_may_change(metadata, node)?;
    check_majority(metadata, node, &controller.late_brokers(now), &voters)?;
    Ok(vec![MetadataRecord::VoterRemoved { broker }, voter_upkeep::voters_are(metadata, voters)])
}

/// Checks that a majority of the voters that would be left runs, and fetches from this leader.
fn check_majority(
    metadata: &Metadata,
    node: NodeView,
    late: &[BrokerId],
    voters: &BTreeMap<BrokerId, DirectoryId>,
) -> Result<(), ApiError> {
    let runs = |id: BrokerId, directory: DirectoryId| {
        let mut heard = node.quorum.into_iter().flat_map(Quorum::progress);
        let fetches = heard.any(|(node, it)| node == id && it.directory == directory);

        id == metadata.me() || fetches && metadata.draft().is_active(id) && !late.contains(&id)
    };
    let silent = voters.iter().filter(|(id, directory)| !runs(**id, **directory));
    let silent: Vec<String> = silent.map(|(id, _)| id.to_string()).collect();
    if 2 * silent.len() < voters.len() {
        return Ok(());
    }

    let why = format!(
        "The metadata quorum would lose its majority, because these voters do not run: {}. Start \
         them, or remove their votes first.",
        silent.join(", ")
    );
    Err((ErrorCode::INVALID_REQUEST, why))
}
