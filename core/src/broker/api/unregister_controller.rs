//! UnregisterController: an operator removes a controller from the cluster permanently.

use crate::broker::api::alter_partition_reassignments;
use crate::broker::controller::state::ActiveController;
use crate::broker::controller::{decide, feature_level};
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::request_context::RequestContext;
use crate::cluster::api_error::ApiError;
use crate::cluster::broker_registration::unregister;
use crate::cluster::records::MetadataRecord;
use crate::ids::BrokerId;
use crate::wire::ErrorCode;
use crate::wire::messages::unregister_controller::{
    UnregisterControllerRequest, UnregisterControllerResponse,
};

/// Handles UnregisterController.
pub(crate) fn handle(
    mut context: RequestContext,
    metadata: &mut Metadata,
    controller: &ActiveController,
    logs: &mut Logs,
    request: &UnregisterControllerRequest,
) {
    let (records, (error_code, error_message)) =
        match unregister_controller(metadata, controller, BrokerId(request.controller_id)) {
            Ok(records) => (records, (ErrorCode::NONE, None)),
            Err(refusal) => (Vec::new(), alter_partition_reassignments::error_fields(Err(refusal))),
        };
    let response = UnregisterControllerResponse { error_code, error_message, ..Default::default() };

    decide::decide_and_answer(
        context.reborrow(),
        metadata,
        controller,
        logs,
        records,
        response.into(),
    );

    // The removed controller may have been the only node that does not support the next feature
    // level.
    feature_level::raise_feature_level(metadata, controller, logs, context.step);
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
