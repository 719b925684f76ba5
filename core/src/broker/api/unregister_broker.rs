//! UnregisterBroker: an operator removes a broker from the cluster permanently (KIP-631).

use crate::broker::api::alter_partition_reassignments;
use crate::broker::controller::state::ActiveController;
use crate::broker::controller::{decide, feature_level};
use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::request_context::RequestContext;
use crate::cluster::api_error::ApiError;
use crate::cluster::broker_registration::unregister;
use crate::ids::BrokerId;
use crate::wire::ErrorCode;
use crate::wire::messages::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse};

/// Handles UnregisterBroker (KIP-631).
pub(crate) fn handle(
    mut context: RequestContext,
    metadata: &mut Metadata,
    controller: &ActiveController,
    logs: &mut Logs,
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

    let (records, (error_code, error_message)) = match decided {
        Ok(records) => (records, (ErrorCode::NONE, remaining_vote)),
        Err(refusal) => (Vec::new(), alter_partition_reassignments::error_fields(Err(refusal))),
    };
    let response = UnregisterBrokerResponse { error_code, error_message, ..Default::default() };

    decide::decide_and_answer(
        context.reborrow(),
        metadata,
        controller,
        logs,
        records,
        response.into(),
    );

    // The removed broker may have been the only one that does not support the next feature
    // level.
    feature_level::raise_feature_level(metadata, controller, logs, context.step);
}

/// Returns the error of a standalone broker, at which no broker is registered.
fn standalone_refusal(metadata: &Metadata, broker: i32) -> ApiError {
    if broker == metadata.me().0 {
        return (ErrorCode::INVALID_REQUEST, "This broker is a cluster by itself.".into());
    }

    (ErrorCode::BROKER_ID_NOT_REGISTERED, format!("Broker ID {broker} is not currently registered"))
}
