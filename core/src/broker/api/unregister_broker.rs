//! UnregisterBroker: an operator removes a broker from the cluster permanently (KIP-631).

use crate::broker::Broker;
use crate::broker::api::reassignments::told_of;
use crate::broker::interface::Caller;
use crate::broker::step_context::StepContext;
use crate::cluster::membership::unregister;
use crate::ids::BrokerId;
use crate::wire::error::ErrorCode;
use crate::wire::messages::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse};

impl Broker {
    /// Handles UnregisterBroker (KIP-631).
    pub(crate) fn unregister_broker(
        &mut self,
        step: &mut StepContext,
        to: Caller,
        request: &UnregisterBrokerRequest,
    ) {
        let decided = if self.cluster.is_alone() && request.broker_id == self.cluster.me.0 {
            Err((ErrorCode::INVALID_REQUEST, "This broker is a cluster by itself.".to_string()))
        } else if self.cluster.is_alone() {
            let why = format!("Broker ID {} is not currently registered", request.broker_id);
            Err((ErrorCode::BROKER_ID_NOT_REGISTERED, why))
        } else {
            unregister(&self.cluster.view(), BrokerId(request.broker_id))
        };
        let broker = BrokerId(request.broker_id);
        let votes = self.cluster.controller.draft().voters().contains_key(&broker);
        let remaining_vote = votes.then(|| {
            format!(
                "Broker {broker} still has a vote in the metadata quorum: remove it with `quipu \
                 cluster remove-voter {broker}`."
            )
        });
        if let Some(why) = remaining_vote.as_ref().filter(|_| decided.is_ok()) {
            step.warn(why.clone());
        }
        let (records, (error_code, error_message)) = match decided {
            Ok(records) => (records, (ErrorCode::NONE, remaining_vote)),
            Err(refusal) => (Vec::new(), told_of(Err(refusal))),
        };
        let response = UnregisterBrokerResponse { error_code, error_message, ..Default::default() };
        self.cluster.decide_and_answer(&mut self.logs, step, records, to, response.into());
        // The removed broker may have been the only one that does not support the next feature
        // level.
        self.cluster.raise_feature_level(&mut self.logs, step);
    }
}
