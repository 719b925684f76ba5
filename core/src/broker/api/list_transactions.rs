//! ListTransactions: the transactions that this broker coordinates (KIP-664).

use crate::broker::coordinators::transaction_requests;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::wire::messages::list_transactions::ListTransactionsRequest;

/// Handles ListTransactions. The transaction coordinator decides it in `transaction/list.rs`.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: ListTransactionsRequest) {
    transaction_requests::decide(context, parts, request.into());
}
