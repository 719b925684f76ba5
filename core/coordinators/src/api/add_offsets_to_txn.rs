//! AddOffsetsToTxn: a producer adds a group's offsets to its transaction.

use quipu_metadata::Metadata;
use quipu_protocol::wire::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use quipu_replicas::Replicas;
use quipu_step::request_context::RequestContext;

use crate::Coordinators;
use crate::runtime::transaction_requests;
use crate::transaction::Id;

/// Handles AddOffsetsToTxn. The transaction coordinator decides it in `transaction/add_or_verify_partitions.rs`.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    request: AddOffsetsToTxnRequest,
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
