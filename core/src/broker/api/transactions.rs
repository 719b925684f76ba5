//! AddPartitionsToTxn, AddOffsetsToTxn, EndTxn, DescribeTransactions and ListTransactions, which
//! the transaction coordinator decides ([`crate::transaction`]).

use crate::broker::coordinators::concurrent_transactions::TransactionRequest;
use crate::broker::coordinators::transactions;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::transaction::Id;
use crate::wire::Request;

/// The longest time that a request waits.
const LONGEST_WAIT_MS: i64 = 100;

/// Handles a request for the transaction coordinator. If the last transaction of its id is
/// still ending, it waits.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: Request) {
    let Some(id) = transactional_id(&request).map(Id::from) else {
        return transactions::answer_transaction_request(
            parts,
            context.step,
            TransactionRequest { to: context.to, version_flags: context.version_flags, request },
        );
    };

    let again = TransactionRequest {
        to: context.to,
        version_flags: context.version_flags,
        request: request.clone(),
    };

    let mut outcome = transactions::decide_transaction_request(
        &parts.metadata,
        &mut parts.coordinators,
        context.step,
        TransactionRequest { to: context.to, version_flags: context.version_flags, request },
    );

    let until = context.step.now.mono.after_ms(LONGEST_WAIT_MS);
    let concurrent = &mut parts.coordinators.concurrent_transactions;
    if concurrent.len() < parts.metadata.bounds().transaction_requests {
        concurrent.hold(again, &id, until, &mut outcome);
    }

    transactions::carry_out_transactions(parts, context.step, outcome);
    transactions::give_producer_ids(parts, context.step);
    transactions::answer_after_transaction(parts, context.step, &id);
}

/// Returns the transactional id of a client's request that needs the end of the transaction before.
/// A broker that adds partitions must ask again: in the meantime, its own partitions may have got
/// the markers.
fn transactional_id(request: &Request) -> Option<&str> {
    let id = match request {
        Request::InitProducerId(r) => r.transactional_id.as_deref()?,
        Request::AddPartitionsToTxn(r) => &r.v3_and_below_transactional_id,
        Request::AddOffsetsToTxn(r) => &r.transactional_id,
        Request::EndTxn(r) => &r.transactional_id,
        _ => return None,
    };

    (!id.is_empty()).then_some(id)
}
