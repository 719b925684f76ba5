//! InitProducerId: a producer id for an idempotent or a transactional producer.

use quipu_metadata::Metadata;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::init_producer_id::InitProducerIdRequest;
use quipu_replicas::Replicas;
use quipu_step::request_context::RequestContext;

use crate::Coordinators;
use crate::runtime::{producer_ids, transaction_requests};
use crate::transaction::Id;

/// Handles InitProducerId. The transaction coordinator answers requests with a transactional
/// id.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    request: InitProducerIdRequest,
) {
    if let Some(id) = request.transactional_id.as_deref().filter(|id| !id.is_empty()) {
        let id = Id::from(id);

        return match metadata.check_transactions() {
            Ok(()) => transaction_requests::decide_in_order(
                context,
                metadata,
                replicas,
                coordinators,
                &id,
                request.into(),
            ),
            Err((code, why)) => {
                context.step.warn(format!("InitProducerId with a transactional id refused: {why}"));
                context.reply(metadata, producer_ids::failed(code).into());
            }
        };
    }

    if request.transactional_id.is_some() {
        return context.reply(metadata, producer_ids::failed(ErrorCode::INVALID_REQUEST).into());
    }

    // A producer that continues sends both its id and its epoch.
    if (request.producer_id < 0) != (request.producer_epoch < 0) {
        return context.reply(metadata, producer_ids::failed(ErrorCode::INVALID_REQUEST).into());
    }

    match coordinators.producer_ids.take() {
        Some(id) => context.reply(metadata, producer_ids::granted(id).into()),
        None => {
            coordinators.producer_ids.wait(context.to);
            producer_ids::ask_for_producer_ids(metadata, coordinators);
        }
    }
}
