//! AddRaftVoter (KIP-853): an operator gives a broker a vote in the metadata quorum.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::{ApiError, split_result};
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
use quipu_step::request_context::RequestContext;

use crate::{ActiveController, NodeView, voter_upkeep};

/// Handles AddRaftVoter.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    request: &AddRaftVoterRequest,
) {
    let (records, error_code, error_message) = split_result(add_voter(metadata, node, request));
    let response = AddRaftVoterResponse { error_code, error_message, ..Default::default() };

    controller.decide_and_answer(context, metadata, records, response.into());
}

fn add_voter(
    metadata: &Metadata,
    node: NodeView,
    request: &AddRaftVoterRequest,
) -> Result<Vec<MetadataRecord>, ApiError> {
    voter_upkeep::check_cluster(metadata, request.cluster_id.as_deref())?;

    let broker = BrokerId(request.voter_id);
    let directory = request.voter_directory_id;
    let image = metadata.draft();
    let registered = image.brokers().get(&broker).filter(|r| r.is_active());
    let Some(now) =
        registered.and_then(|r| r.directory).filter(|now| voter_upkeep::is_meant(directory, *now))
    else {
        let why = format!(
            "Broker {broker} does not run with that directory: start it first, without a vote."
        );
        return Err((ErrorCode::INVALID_REQUEST, why));
    };

    if image.voters().get(&broker) == Some(&now) {
        return Err((ErrorCode::DUPLICATE_VOTER, format!("Broker {broker} has a vote already.")));
    }

    if image.voters().contains_key(&broker) {
        let why = format!(
            "The vote of broker {broker} belongs to another directory: remove that voter first."
        );
        return Err((ErrorCode::DUPLICATE_VOTER, why));
    }

    voter_upkeep::check_voters_may_change(metadata, node)?;
    if !voter_upkeep::has_all_metadata(metadata, node, broker, now) {
        let why = format!(
            "Broker {broker} has not caught up with the metadata yet. Try again in a moment."
        );
        return Err((ErrorCode::REQUEST_TIMED_OUT, why));
    }

    let mut voters = image.voters().clone();
    voters.insert(broker, now);
    Ok(vec![MetadataRecord::VoterAllowed { broker }, voter_upkeep::voters_are(metadata, voters)])
}
