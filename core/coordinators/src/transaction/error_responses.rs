//! Error responses for whole requests. Each API has its own place for an error of the coordinator.

use quipu_protocol::wire::{ErrorCode, Response, messages as m};

use super::list;

/// Returns a failed InitProducerId response.
pub(crate) fn init_failed(error_code: ErrorCode) -> m::init_producer_id::InitProducerIdResponse {
    m::init_producer_id::InitProducerIdResponse {
        error_code,
        producer_epoch: -1,
        ..Default::default()
    }
}

/// Returns a failed EndTxn response.
pub(crate) fn end_failed(error_code: ErrorCode) -> m::end_txn::EndTxnResponse {
    m::end_txn::EndTxnResponse { error_code, ..Default::default() }
}

/// Replaces an answer whose records could not be appended or were not committed in time. Returns an
/// answer of the same type, with an error that makes the client find the coordinator and retry.
/// Returns `None` if the answer is not from the transaction coordinator.
pub fn taken_back(mut answer: Response, error: ErrorCode) -> Option<Response> {
    match &mut answer {
        Response::InitProducerId(r) => *r = init_failed(error),
        Response::EndTxn(r) => *r = end_failed(error),
        Response::AddOffsetsToTxn(r) => r.error_code = error,
        Response::ListTransactions(r) => {
            *r = m::list_transactions::ListTransactionsResponse {
                error_code: error,
                ..Default::default()
            };
        }
        Response::DescribeTransactions(r) => r.transaction_states.iter_mut().for_each(|state| {
            *state = list::refused(std::mem::take(&mut state.transactional_id), error);
        }),
        Response::AddPartitionsToTxn(r) => {
            let batched = r.results_by_transaction.iter_mut().flat_map(|t| &mut t.topic_results);
            let topics = batched.chain(&mut r.results_by_topic_v3_and_below);
            topics
                .flat_map(|t| &mut t.results_by_partition)
                .for_each(|p| p.partition_error_code = error);
        }
        _ => return None,
    }

    Some(answer)
}
