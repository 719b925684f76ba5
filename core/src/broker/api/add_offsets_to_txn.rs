//! AddOffsetsToTxn: a producer adds a group's offsets to its transaction.

use crate::broker::coordinators::transaction_requests;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::transaction::Id;
use crate::wire::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;

/// Handles AddOffsetsToTxn. The transaction coordinator decides it in `transaction/add_or_verify_partitions.rs`.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: AddOffsetsToTxnRequest) {
    let id = Id::from(request.transactional_id.as_str());
    transaction_requests::decide_in_order(context, parts, &id, request.into());
}
