//! UnregisterController: an operator removes a controller from the cluster permanently.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::{ApiError, split_result};
use quipu_metadata::cluster::broker_registration::unregister;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::unregister_controller::{
    UnregisterControllerRequest, UnregisterControllerResponse,
};
use quipu_step::request_context::RequestContext;

use crate::ActiveController;

/// Handles UnregisterController.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    request: &UnregisterControllerRequest,
) {
    let decided = unregister_controller(metadata, controller, BrokerId(request.controller_id));
    let (records, error_code, error_message) = split_result(decided);
    let response = UnregisterControllerResponse { error_code, error_message, ..Default::default() };

    controller.decide_and_answer(context, metadata, records, response.into());
}

/// Decides the request. A node has one registration for both of its roles, so only that of a
/// dedicated controller is removed. A broker stops being a controller when it loses its vote.
fn unregister_controller(
    metadata: &Metadata,
    controller: &ActiveController,
    node: BrokerId,
) -> Result<Vec<MetadataRecord>, ApiError> {
    if node == metadata.me() {
        let why = format!("Controller {node} is the active one, and cannot unregister itself.");
        return Err((ErrorCode::INVALID_REQUEST, why));
    }

    let image = metadata.draft();
    if image.voters().contains_key(&node) {
        let why = format!(
            "Controller {node} still has a vote in the metadata quorum: remove it first, with \
             `quipu cluster remove-voter {node}`."
        );
        return Err((ErrorCode::INVALID_REQUEST, why));
    }

    match image.brokers().get(&node) {
        Some(known) if known.is_controller_only() => unregister(&controller.view(metadata), node),
        Some(_) if image.is_removed_voter(node) => Ok(Vec::new()),
        _ => Err((
            ErrorCode::CONTROLLER_ID_NOT_REGISTERED,
            format!("Controller ID {node} is not currently registered."),
        )),
    }
}
