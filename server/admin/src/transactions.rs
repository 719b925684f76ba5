//! Lists and describes transactions.

use std::time::{Duration, Instant};

use quipu_base::topic_names::TRANSACTION_STATE;
use quipu_client::Target;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, TransactionState,
};
use quipu_protocol::wire::messages::init_producer_id::{
    InitProducerIdRequest, InitProducerIdResponse,
};
use quipu_protocol::wire::messages::list_transactions::{
    ListTransactionsRequest, ListTransactionsResponse, TransactionState as Listed,
};

use crate::connection::Connection;
use crate::error::{AdminError, BrokerError, Missing, Partial};

/// The states of a transaction that has not ended.
pub const OPEN: [&str; 3] = ["Ongoing", "PrepareCommit", "PrepareAbort"];

/// The pause before a coordinator is asked again whether it has ended a transaction.
const ABORT_PAUSE: Duration = Duration::from_millis(100);

/// A choice of transactions. One is listed if it matches all fields that are not empty.
#[derive(Clone, Debug, Default)]
pub struct TransactionFilter {
    /// The states, such as `Ongoing`.
    pub states: Vec<String>,
    /// The ids of the producers.
    pub producer_ids: Vec<i64>,
    /// The least time since the start. Without `states`, only open transactions match then.
    pub longer_than: Option<Duration>,
}

impl TransactionFilter {
    fn into_request(self) -> ListTransactionsRequest {
        let longer_ms =
            self.longer_than.map(|limit| i64::try_from(limit.as_millis()).unwrap_or(i64::MAX));

        // Brokers also know the start of a transaction that has ended.
        let is_open = longer_ms.is_some() && self.states.is_empty();
        ListTransactionsRequest {
            state_filters: if is_open { OPEN.map(str::to_string).to_vec() } else { self.states },
            producer_id_filters: self.producer_ids,
            duration_filter: longer_ms.unwrap_or(-1),
            ..Default::default()
        }
    }
}

/// Asks every broker for transactions, because only its coordinator knows a transaction. Returns
/// them with their coordinators, ordered by transactional id, and why some brokers did not answer.
pub async fn list(
    cluster: &Connection,
    filter: TransactionFilter,
) -> Result<Partial<(i32, Listed)>, AdminError> {
    let metadata = cluster.metadata(Some(&[TRANSACTION_STATE.to_string()])).await?;
    let code = |r: &ListTransactionsResponse| r.error_code;
    let Partial { values: answers, mut failures } =
        cluster.send_to_each(&metadata.brokers, &filter.into_request().into(), code).await;
    let partitions = metadata.topics.iter().flat_map(|topic| &topic.partitions);
    let leaderless = partitions.filter(|partition| partition.leader_id < 0).count();

    if leaderless > 0 {
        failures.push(AdminError::TransactionsUnknown { count: leaderless });
    }

    let of_broker = |(id, r): (i32, ListTransactionsResponse)| {
        r.transaction_states.into_iter().map(move |t| (id, t))
    };
    let mut found: Vec<(i32, Listed)> = answers.into_iter().flat_map(of_broker).collect();
    found.sort_by(|(_, a), (_, b)| a.transactional_id.cmp(&b.transactional_id));
    Ok(Partial { values: found, failures })
}

/// Requests the state of a transactional id from its coordinator.
pub async fn describe(cluster: &Connection, id: &str) -> Result<TransactionState, AdminError> {
    let request = DescribeTransactionsRequest { transactional_ids: vec![id.to_string()] };
    let r: DescribeTransactionsResponse =
        cluster.send(Target::Transactions(id.to_string()), request).await?;

    match r.transaction_states.into_iter().next() {
        Some(state) if state.error_code == ErrorCode::TRANSACTIONAL_ID_NOT_FOUND => {
            Err(AdminError::TransactionNotFound { id: id.to_string() })
        }
        Some(state) if state.error_code.is_err() => Err(AdminError::Transaction {
            id: id.to_string(),
            cause: BrokerError::new(state.error_code, None),
        }),
        Some(state) => Ok(state),
        None => Err(AdminError::Incomplete(Missing::Transaction(id.into()))),
    }
}

/// Fences the producer of a transactional id, so that its coordinator aborts the open transaction
/// (Kafka: `Admin.forceTerminateTransaction`).
pub async fn fence(cluster: &Connection, state: &TransactionState) -> Result<(), AdminError> {
    let id = &state.transactional_id;
    let request = InitProducerIdRequest {
        transactional_id: Some(id.clone()),
        transaction_timeout_ms: state.transaction_timeout_ms,
        producer_id: -1,
        producer_epoch: -1,
    };

    let deadline = Instant::now() + cluster.timeout;
    loop {
        let response: InitProducerIdResponse =
            cluster.send(Target::Transactions(id.clone()), request.clone()).await?;
        let is_aborting = response.error_code == ErrorCode::CONCURRENT_TRANSACTIONS;
        if !is_aborting || Instant::now() > deadline {
            return BrokerError::check(response.error_code, None)
                .map_err(|cause| AdminError::Transaction { id: id.clone(), cause });
        }

        tokio::time::sleep(ABORT_PAUSE).await;
    }
}

/// Returns all partitions of a transaction, as topic and number.
pub fn partitions(state: &TransactionState) -> impl Iterator<Item = (&str, i32)> {
    state.topics.iter().flat_map(|t| t.partitions.iter().map(|number| (t.topic.as_str(), *number)))
}
