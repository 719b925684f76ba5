//! ListTransactions: the transactions that this broker coordinates (KIP-664).

use quipu_base::security::acl::{Operation, ResourceType};
use quipu_metadata::Metadata;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_metadata::cluster::topic_names::TRANSACTION_STATE;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::list_transactions::{
    ListTransactionsRequest, ListTransactionsResponse,
};
use quipu_replicas::Replicas;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;

use crate::Coordinators;
use crate::runtime::listings::Listing;
use crate::runtime::transactions;

/// Handles ListTransactions. The transaction coordinator decides it in `transaction/list.rs`.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    request: ListTransactionsRequest,
) {
    if let Some(error_code) = why_incomplete(&context, metadata, coordinators, &request) {
        let response = ListTransactionsResponse { error_code, ..Default::default() };
        return context.reply(metadata, response.into());
    }
    let Coordinators { transactions: coordinator, listings, .. } = coordinators;
    let RequestContext { step, to, .. } = context;
    let mut filter = coordinator.id_filter(&request);

    if let Ok(filter_or_none) = &mut filter
        && let Some(unfinished) = filter_or_none.take_if(|filter| !filter.advance())
    {
        if !listings.is_full() {
            return listings.push(Listing { to, request, filter: unfinished });
        }
        filter = Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
    }

    let outcome = coordinator.list_filtered(step.now, to, &request, filter);
    transactions::carry_out_transactions(metadata, replicas, coordinators, step, outcome);
}

/// Goes on with the requests whose pattern takes long to match.
pub(crate) fn wake(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
) {
    let Coordinators { transactions: coordinator, listings, .. } = coordinators;
    let Some(Listing { to, request, filter }) = listings.advance(step.now.mono) else { return };

    let outcome = coordinator.list_filtered(step.now, to, &request, Ok(Some(filter)));
    transactions::carry_out_transactions(metadata, replicas, coordinators, step, outcome);
}

/// Tools take a producer that no coordinator lists for one whose transaction hangs, and abort it. So
/// they get an error while a shard of this broker cannot be read. A client that may abort also gets
/// one where ACLs would hide a coordinator or a transaction.
fn why_incomplete(
    context: &RequestContext,
    metadata: &Metadata,
    coordinators: &mut Coordinators,
    request: &ListTransactionsRequest,
) -> Option<ErrorCode> {
    if request.producer_id_filters.is_empty() {
        return None;
    }

    let shards = &metadata.image().topic(TRANSACTION_STATE)?.partitions;
    let mut own = (0..).zip(shards).filter(|(_, it)| it.leader == Some(metadata.me()));
    if own.any(|(shard, _)| coordinators.check_shard(StateTopic::Transactions, shard).is_err()) {
        return Some(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
    }

    let access = metadata.access(context.client);
    let may_abort = || {
        access.allows_on_cluster(Operation::Alter)
            || access.allows_on_cluster(Operation::ClusterAction)
    };
    if !may_abort() {
        return None;
    }

    let is_hidden = |resource, name: &str| !access.allows(Operation::Describe, resource, name);
    if is_hidden(ResourceType::Topic, TRANSACTION_STATE)
        && shards.iter().any(|it| it.leader.is_none())
    {
        return Some(ErrorCode::COORDINATOR_NOT_AVAILABLE);
    }

    let producers = request.producer_id_filters.iter().copied().collect();
    let mut running = coordinators.transactions.running_ids(&producers);
    running
        .any(|id| is_hidden(ResourceType::TransactionalId, id))
        .then_some(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
}
