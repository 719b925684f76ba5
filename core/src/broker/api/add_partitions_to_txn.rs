//! AddPartitionsToTxn: a producer adds partitions to its transaction, or their leader adds or
//! verifies them (KIP-890).

use crate::broker::coordinators::transaction_requests;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::transaction::Id;
use crate::wire::messages::add_partitions_to_txn::AddPartitionsToTxnRequest;

/// Handles AddPartitionsToTxn. The transaction coordinator decides it in `transaction/add_or_verify_partitions.rs`.
pub(crate) fn handle(
    context: RequestContext,
    parts: &mut Parts,
    request: AddPartitionsToTxnRequest,
) {
    // The id is empty in the versions that brokers send, so their requests never wait: in the
    // meantime, their own partitions may get the markers.
    let id = Id::from(request.v3_and_below_transactional_id.as_str());
    transaction_requests::decide_in_order(context, parts, &id, request.into());
}
