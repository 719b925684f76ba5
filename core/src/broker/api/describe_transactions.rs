//! DescribeTransactions: the state and the partitions of transactions (KIP-664).

use crate::broker::coordinators::transaction_requests;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::wire::messages::describe_transactions::DescribeTransactionsRequest;

/// Handles DescribeTransactions.
pub(crate) fn handle(
    context: RequestContext,
    parts: &mut Parts,
    request: DescribeTransactionsRequest,
) {
    transaction_requests::decide(context, parts, request.into());
}
