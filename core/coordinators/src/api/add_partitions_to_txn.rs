//! AddPartitionsToTxn: a producer adds partitions to its transaction, or their leader adds or
//! verifies them (KIP-890).

use quipu_metadata::Metadata;
use quipu_protocol::wire::messages::add_partitions_to_txn::AddPartitionsToTxnRequest;
use quipu_replicas::Replicas;
use quipu_step::request_context::RequestContext;

use crate::Coordinators;
use crate::runtime::transaction_requests;
use crate::transaction::Id;

/// Handles AddPartitionsToTxn. The transaction coordinator decides it in `transaction/add_or_verify_partitions.rs`.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    request: AddPartitionsToTxnRequest,
) {
    // The id is empty in the versions that brokers send, so their requests never wait: in the
    // meantime, their own partitions may get the markers.
    let id = Id::from(request.v3_and_below_transactional_id.as_str());
    transaction_requests::decide_in_order(
        context,
        metadata,
        replicas,
        coordinators,
        &id,
        request.into(),
    );
}
