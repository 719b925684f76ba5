//! EndTxn: a producer commits or aborts its transaction.

use quipu_metadata::Metadata;
use quipu_protocol::wire::messages::end_txn::EndTxnRequest;
use quipu_replicas::Replicas;
use quipu_step::request_context::RequestContext;

use crate::Coordinators;
use crate::runtime::transaction_requests;
use crate::transaction::Id;

/// Handles EndTxn. The transaction coordinator decides it in `transaction/end.rs`.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    request: EndTxnRequest,
) {
    let id = Id::from(request.transactional_id.as_str());
    transaction_requests::decide_in_order(
        context,
        metadata,
        replicas,
        coordinators,
        &id,
        request.into(),
    );
}
