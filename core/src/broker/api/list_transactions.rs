//! ListTransactions: the transactions that this broker coordinates (KIP-664).

use crate::broker::coordinators::transaction_requests;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::cluster::topic_names::TRANSACTION_STATE;
use crate::security::acl::{Operation, ResourceType};
use crate::wire::ErrorCode;
use crate::wire::messages::list_transactions::{ListTransactionsRequest, ListTransactionsResponse};

/// Handles ListTransactions. The transaction coordinator decides it in `transaction/list.rs`.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: ListTransactionsRequest) {
    if let Some(error_code) = why_incomplete(&context, parts, &request) {
        let response = ListTransactionsResponse { error_code, ..Default::default() };
        return context.reply(&parts.metadata, response.into());
    }
    transaction_requests::decide(context, parts, request.into());
}

/// Tools take a producer that no coordinator lists for one whose transaction hangs, and abort it. So
/// a client that may abort gets an error where ACLs would hide a coordinator or a transaction.
fn why_incomplete(
    context: &RequestContext,
    parts: &Parts,
    request: &ListTransactionsRequest,
) -> Option<ErrorCode> {
    let access = parts.metadata.access(context.client);
    let may_abort = || {
        access.allows_on_cluster(Operation::Alter)
            || access.allows_on_cluster(Operation::ClusterAction)
    };
    if request.producer_id_filters.is_empty() || !may_abort() {
        return None;
    }

    let is_hidden = |resource, name: &str| !access.allows(Operation::Describe, resource, name);
    let shards = &parts.metadata.image().topic(TRANSACTION_STATE)?.partitions;
    if is_hidden(ResourceType::Topic, TRANSACTION_STATE)
        && shards.iter().any(|it| it.leader.is_none())
    {
        return Some(ErrorCode::COORDINATOR_NOT_AVAILABLE);
    }

    let producers = request.producer_id_filters.iter().copied().collect();
    let mut running = parts.coordinators.transactions.running_ids(&producers);
    running
        .any(|id| is_hidden(ResourceType::TransactionalId, id))
        .then_some(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
}
