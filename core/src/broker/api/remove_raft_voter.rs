//! RemoveRaftVoter (KIP-853): an operator removes a broker's vote.
//!
//! `quipu.voters` gives a removed voter no vote until it is added again, so its id may stay in the
//! lists.

use crate::broker::controller::state::ActiveController;
use crate::broker::controller::{decide, feature_level, voter_upkeep};
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::logs::Logs;
use crate::broker::request_context::RequestContext;
use crate::cluster::api_error::ApiError;
use crate::cluster::features::FeatureLevel;
use crate::cluster::records::MetadataRecord;
use crate::cluster::registered_broker::DirectoryId;
use crate::ids::BrokerId;
use crate::wire::ErrorCode;
use crate::wire::messages::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};

/// Handles RemoveRaftVoter.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    metadata_log: &MetadataLog,
    controller: &ActiveController,
    logs: &mut Logs,
    request: &RemoveRaftVoterRequest,
) {
    let broker = BrokerId(request.voter_id);
    let checked = voter_upkeep::check_cluster(metadata, request.cluster_id.as_deref());
    let decided = checked.and_then(|()| {
        remove_voter(metadata, metadata_log, controller, broker, request.voter_directory_id)
    });
    let (records, error_code, error_message) = voter_upkeep::split_result(decided);
    let response = RemoveRaftVoterResponse { error_code, error_message, ..Default::default() };

    decide::decide_and_answer(context, metadata, controller, logs, records, response.into());
}

fn remove_voter(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    controller: &ActiveController,
    broker: BrokerId,
    directory: DirectoryId,
) -> Result<Vec<MetadataRecord>, ApiError> {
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

    if image.level() < FeatureLevel::RUNS {
        let (_, silent) = feature_level::supported_by_all(metadata, controller);
        let who = silent.map_or("a broker".to_string(), |id| format!("broker {id}"));
        let why = format!(
            "Removing a voter needs feature level {}, which {who} does not support, or the broker \
             is down: upgrade it, or unregister it.",
            FeatureLevel::RUNS
        );

        return Err((ErrorCode::UNSUPPORTED_VERSION, why));
    }

    voter_upkeep::check_voters_may_change(metadata, metadata_log)?;
    Ok(vec![MetadataRecord::VoterRemoved { broker }, voter_upkeep::voters_are(metadata, voters)])
}
