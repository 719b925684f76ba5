//! UnregisterBroker: an operator removes a broker from the cluster permanently (KIP-631).

use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::{ApiError, split_result};
use quipu_metadata::cluster::broker_registration::unregister;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::unregister_broker::{
    UnregisterBrokerRequest, UnregisterBrokerResponse,
};
use quipu_step::log_line::Subject;
use quipu_step::request_context::RequestContext;

use crate::ActiveController;

/// Handles UnregisterBroker (KIP-631).
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    request: &UnregisterBrokerRequest,
) {
    let decided = if metadata.is_alone() {
        Err(standalone_refusal(metadata, request.broker_id))
    } else {
        unregister(&controller.view(metadata), BrokerId(request.broker_id))
    };

    let broker = BrokerId(request.broker_id);
    let votes = metadata.draft().voters().contains_key(&broker);
    let remaining_vote = votes.then(|| {
        format!(
            "Broker {broker} still has a vote in the metadata quorum: remove it with `quipu \
             cluster remove-voter {broker}`."
        )
    });

    if let Some(why) = remaining_vote.as_ref().filter(|_| decided.is_ok()) {
        context.step.warn(Subject::broker(broker).line(why.clone()));
    }

    let (records, error_code, refusal) = split_result(decided);
    let error_message = refusal.or(remaining_vote);
    let response = UnregisterBrokerResponse { error_code, error_message, ..Default::default() };

    controller.decide_and_answer(context, metadata, records, response.into());
}

/// Returns the error of a standalone broker, at which no broker is registered.
fn standalone_refusal(metadata: &Metadata, broker: i32) -> ApiError {
    if broker == metadata.me().0 {
        return (ErrorCode::INVALID_REQUEST, "This broker is a cluster by itself.".into());
    }

    (ErrorCode::BROKER_ID_NOT_REGISTERED, format!("Broker ID {broker} is not currently registered"))
}
