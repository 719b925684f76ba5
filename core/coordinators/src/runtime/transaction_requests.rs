//! Passing requests to the transaction coordinator ([`crate::transaction`]).

use quipu_metadata::Metadata;
use quipu_protocol::wire::Request;
use quipu_replicas::Replicas;
use quipu_step::request_context::RequestContext;

use crate::Coordinators;
use crate::runtime::concurrent_transactions::TransactionRequest;
use crate::runtime::transactions;
use crate::transaction::Id;

/// The longest time that a request waits for the previous transaction of its id.
const LONGEST_WAIT_MS: i64 = 100;

/// Has the coordinator decide a request at once.
pub(crate) fn decide(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    request: Request,
) {
    let request = with_sender(&context, request);
    transactions::answer_transaction_request(
        metadata,
        replicas,
        coordinators,
        context.step,
        request,
    );
}

/// Has the coordinator decide a producer's request. If the previous transaction of `id` is still
/// ending, the request waits. A request with an empty id never waits.
pub(crate) fn decide_in_order(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    id: &Id,
    request: Request,
) {
    if id.is_empty() {
        return decide(context, metadata, replicas, coordinators, request);
    }

    let again = with_sender(&context, request.clone());
    let request = with_sender(&context, request);
    let mut outcome =
        transactions::decide_transaction_request(metadata, coordinators, context.step, request);

    let until = context.step.now.mono.after_ms(LONGEST_WAIT_MS);
    let concurrent = &mut coordinators.concurrent_transactions;
    if concurrent.len() < metadata.bounds().transaction_requests {
        concurrent.hold(again, id, until, &mut outcome);
    }

    transactions::carry_out_transactions(metadata, replicas, coordinators, context.step, outcome);
    transactions::give_producer_ids(metadata, replicas, coordinators, context.step);
    transactions::answer_after_transaction(metadata, replicas, coordinators, context.step, id);
}

fn with_sender(context: &RequestContext, request: Request) -> TransactionRequest {
    TransactionRequest { to: context.to, version_flags: context.version_flags, request }
}
