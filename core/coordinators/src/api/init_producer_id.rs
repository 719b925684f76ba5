//! InitProducerId: a producer id for an idempotent or a transactional producer.

use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::init_producer_id::InitProducerIdRequest;

use crate::Coordinators;
use crate::runtime::node::{Node, Requester};
use crate::runtime::producer_ids;
use crate::transaction::init_failed;

impl Coordinators {
    /// Handles InitProducerId. The transaction coordinator answers requests with a transactional
    /// id.
    pub(crate) fn init_producer_id(
        &mut self,
        node: &mut Node,
        from: &Requester,
        request: InitProducerIdRequest,
    ) {
        if request.transactional_id.as_ref().is_some_and(|id| !id.is_empty()) {
            return self.transaction_request(node, from, request.into());
        }

        // A producer that continues sends both its id and its epoch.
        let is_halved = (request.producer_id < 0) != (request.producer_epoch < 0);
        if request.transactional_id.is_some() || is_halved {
            return node.reply(from.to, init_failed(ErrorCode::INVALID_REQUEST));
        }

        match self.producer_ids.take() {
            Some(id) => node.reply(from.to, producer_ids::granted(id)),
            None => {
                self.producer_ids.waiting.push_back(from.to);
                self.ask_for_producer_ids(node.metadata);
            }
        }
    }
}
