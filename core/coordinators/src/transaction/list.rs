//! DescribeTransactions and ListTransactions (KIP-664). Both read the committed state of a shard if
//! that is known. Otherwise they read the newest state, and their answer waits for its commit.

use std::collections::BTreeMap;

use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::describe_transactions::{TopicData, TransactionState};
use quipu_protocol::wire::messages::list_transactions as lt;
use quipu_protocol::wire::messages::list_transactions::ListTransactionsRequest;

use super::records::Id;
use super::shard::Shard;
use super::state::{Partitions, Status, Transaction};

/// The states that Kafka knows besides those that are stored.
const UNSTORED: [&str; 2] = ["PrepareEpochFence", "Dead"];

/// Describes a transactional id. While the transaction ends, only the partitions without a marker
/// are included. Also returns whether the description is committed.
pub(crate) fn describe(shard: &Shard, transactional_id: String) -> (TransactionState, bool) {
    let id = Id::from(transactional_id.as_str());
    let committed = shard.uncommitted.committed_values(&id, |changed| *changed == id);

    let (known, ending) = match committed.as_ref().and_then(|values| values.get(&id)) {
        Some(before) => (before.as_ref(), None),
        None => (shard.transactions.get(&id), shard.endings.get(&id)),
    };
    let description = match known {
        Some(known) => description(transactional_id, known, ending.map(|it| &it.unwritten)),
        None => refused(transactional_id, ErrorCode::TRANSACTIONAL_ID_NOT_FOUND),
    };

    (description, committed.is_some())
}

fn description(
    transactional_id: String,
    known: &Transaction,
    ending: Option<&Partitions>,
) -> TransactionState {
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

/// Returns the ids of a shard with their states, and whether those are committed.
pub(crate) fn all(shard: &Shard) -> (BTreeMap<&Id, &Transaction>, bool) {
    let mut all: BTreeMap<&Id, &Transaction> = shard.transactions.iter().collect();
    let Some(committed) = shard.uncommitted.committed_values(&Id::default(), |_| true) else {
        return (all, false);
    };

    for (id, before) in committed {
        match before {
            Some(before) => all.insert(id, before),
            None => all.remove(id),
        };
    }

    (all, true)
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
