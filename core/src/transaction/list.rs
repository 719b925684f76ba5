//! DescribeTransactions and ListTransactions (KIP-664).

use super::shard::Shard;
use super::state::{Partitions, Status, Transaction};
use crate::time::Timestamp;
use crate::wire::ErrorCode;
use crate::wire::messages::describe_transactions::{TopicData, TransactionState};
use crate::wire::messages::list_transactions::{self as lt, ListTransactionsRequest};

/// The states that Kafka knows besides those that are stored.
const UNSTORED: [&str; 2] = ["PrepareEpochFence", "Dead"];

/// Describes a transactional id. While the transaction ends, only the partitions without a marker
/// are included.
pub(crate) fn describe(shard: &Shard, transactional_id: String) -> TransactionState {
    let Some((id, known)) = shard.transactions.get_key_value(transactional_id.as_str()) else {
        return refused(transactional_id, ErrorCode::TRANSACTIONAL_ID_NOT_FOUND);
    };

    let ending = shard.endings.get(id).map(|ending| &ending.unwritten);
    TransactionState {
        error_code: ErrorCode::NONE,
        transactional_id,
        transaction_state: known.status.name().to_owned(),
        transaction_timeout_ms: known.timeout_ms,
        transaction_start_time_ms: known.started.map_or(-1, |t| t.0),
        producer_id: known.producer.id.0,
        producer_epoch: known.producer.epoch,
        topics: topics(ending.unwrap_or(&known.partitions)),
    }
}

fn topics(partitions: &Partitions) -> Vec<TopicData> {
    let topics = partitions.iter().map(|(topic, indexes)| TopicData {
        topic: topic.clone(),
        partitions: indexes.iter().copied().collect(),
    });
    topics.collect()
}

/// Returns the description of an id that cannot be described.
pub(crate) fn refused(transactional_id: String, error_code: ErrorCode) -> TransactionState {
    TransactionState { error_code, transactional_id, ..Default::default() }
}

/// Returns the filters of a request that are not names of states.
pub(crate) fn unknown_states(request: &ListTransactionsRequest) -> Vec<String> {
    let is_known = |name: &String| {
        UNSTORED.contains(&name.as_str()) || Status::ALL.iter().any(|status| status.name() == name)
    };
    request.state_filters.iter().filter(|name| !is_known(name)).cloned().collect()
}

/// Returns whether all filters of a request match a transaction, apart from the pattern.
pub(crate) fn matches(
    request: &ListTransactionsRequest,
    known: &Transaction,
    now: Timestamp,
) -> bool {
    let states = &request.state_filters;
    let producers = &request.producer_id_filters;
    let runs_ms = known.started.map(|started| now.0.saturating_sub(started.0));
    (states.is_empty() || states.iter().any(|name| known.status.name() == name))
        && (producers.is_empty() || producers.contains(&known.producer.id.0))
        && (request.duration_filter < 0 || runs_ms.is_some_and(|ms| ms > request.duration_filter))
}

/// Returns the entry of a transaction.
pub(crate) fn entry(id: &str, known: &Transaction) -> lt::TransactionState {
    lt::TransactionState {
        transactional_id: id.to_owned(),
        producer_id: known.producer.id.0,
        transaction_state: known.status.name().to_owned(),
    }
}
