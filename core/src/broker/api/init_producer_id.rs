//! InitProducerId: a producer id for an idempotent or a transactional producer.

use crate::broker::coordinators::producer_ids;
use crate::broker::coordinators::transaction_requests;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::transaction::Id;
use crate::wire::ErrorCode;
use crate::wire::messages::init_producer_id::InitProducerIdRequest;

/// Handles InitProducerId. The transaction coordinator answers requests with a transactional
/// id.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: InitProducerIdRequest) {
    if let Some(id) = request.transactional_id.as_deref().filter(|id| !id.is_empty()) {
        let id = Id::from(id);

        return match parts.metadata.check_transactions() {
            Ok(()) => transaction_requests::decide_in_order(context, parts, &id, request.into()),
            Err((code, why)) => {
                context.step.warn(format!("InitProducerId with a transactional id refused: {why}"));
                context.reply(&parts.metadata, producer_ids::failed(code).into());
            }
        };
    }

    let Parts { metadata, metadata_log, lifecycle, logs, coordinators, .. } = parts;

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
            producer_ids::ask_for_producer_ids(
                metadata,
                metadata_log,
                lifecycle,
                logs,
                coordinators,
                context.step,
            );
        }
    }
}
