//! EndTxn: a producer commits or aborts its transaction.

use crate::broker::coordinators::transaction_requests;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::transaction::Id;
use crate::wire::messages::end_txn::EndTxnRequest;

/// Handles EndTxn. The transaction coordinator decides it in `transaction/end.rs`.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: EndTxnRequest) {
    let id = Id::from(request.transactional_id.as_str());
    transaction_requests::decide_in_order(context, parts, &id, request.into());
}
