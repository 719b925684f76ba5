//! `quipu txn`: lists and describes transactions, and aborts those that hang.

use clap::{Args, Subcommand};
use quipu_client::Target;
use quipu_core::cluster::topic_names::TRANSACTION_STATE;
use quipu_core::time::Timestamp;
use quipu_core::wire::ErrorCode;
use quipu_core::wire::messages::describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, TransactionState,
};
use quipu_core::wire::messages::list_transactions::{
    ListTransactionsRequest, ListTransactionsResponse, TransactionState as Listed,
};
use serde_json::{Value, json};

use super::moment;
use super::names::TransactionName;
use super::remote::{Cluster, Failed, Format, Remote, put, seconds, told};
use super::table::{printable, table};
use super::txn_abort::AbortArgs;

/// The states of a transaction that Kafka stores.
const STATES: [&str; 6] =
    ["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"];

/// The states of a transaction that has not ended.
const OPEN: [&str; 3] = ["Ongoing", "PrepareCommit", "PrepareAbort"];

/// The subcommands of `quipu txn`.
#[derive(Debug, Subcommand)]
pub(crate) enum TxnCommand {
    /// Show the last transaction of each transactional id
    List(ListArgs),
    /// Show the producer, timeout, start and partitions of a transaction
    Describe(DescribeArgs),
    /// Abort a transaction that hangs: its partition has records of it, but no coordinator will end
    /// it
    Abort(AbortArgs),
}

/// Flags of `quipu txn list`. A transaction is listed if it matches all of them.
#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    /// Only transactions in this state, such as Ongoing; may be given more than once
    #[arg(long, value_parser = state)]
    state: Vec<String>,
    /// Only transactions of this producer; may be given more than once
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(i64).range(0..))]
    producer_id: Vec<i64>,
    /// Only transactions that began longer ago than this, in seconds; without --state, only those
    /// that have not ended
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    longer_than: Option<std::time::Duration>,
    #[command(flatten)]
    remote: Remote,
}

/// Flags of `quipu txn describe`.
#[derive(Args, Debug)]
pub(crate) struct DescribeArgs {
    #[command(flatten)]
    id: TransactionName,
    #[command(flatten)]
    remote: Remote,
}

impl TxnCommand {
    pub(crate) async fn run(self) -> Result<(), Failed> {
        match self {
            TxnCommand::List(args) => list(args).await,
            TxnCommand::Describe(args) => show(args).await,
            TxnCommand::Abort(args) => args.run().await,
        }
    }
}

/// Parses the name of a state in upper or lower case.
fn state(text: &str) -> Result<String, String> {
    let known = STATES.iter().find(|state| state.eq_ignore_ascii_case(text));
    known
        .map(|state| (*state).to_string())
        .ok_or_else(|| format!("'{text}' is none of {}", STATES.join(", ")))
}

async fn list(args: ListArgs) -> Result<(), Failed> {
    let longer_ms =
        args.longer_than.map(|limit| i64::try_from(limit.as_millis()).unwrap_or(i64::MAX));
    // Brokers also know the start of a transaction that has ended.
    let is_open = longer_ms.is_some() && args.state.is_empty();
    let request = ListTransactionsRequest {
        state_filters: if is_open { OPEN.map(str::to_string).to_vec() } else { args.state },
        producer_id_filters: args.producer_id,
        duration_filter: longer_ms.unwrap_or(-1),
        ..Default::default()
    };
    let (found, wrong) = listed(&args.remote.open(), &request).await?;
    match args.remote.format {
        Format::Json => {
            let one = |(broker, t): &(i32, Listed)| {
                json!({"transactional_id": t.transactional_id, "coordinator": broker,
                    "producer_id": t.producer_id, "state": t.transaction_state})
            };
            put(Value::from(found.iter().map(one).collect::<Vec<_>>()));
        }
        Format::Text => {
            let row = |(broker, t): &(i32, Listed)| {
                vec![
                    t.transactional_id.clone(),
                    t.transaction_state.clone(),
                    t.producer_id.to_string(),
                    broker.to_string(),
                ]
            };
            let rows: Vec<Vec<String>> = found.iter().map(row).collect();
            put(table(&["TRANSACTIONAL ID", "STATE", "PRODUCER", "COORDINATOR"], &rows).trim_end());
        }
    }
    if wrong.is_empty() { Ok(()) } else { Err(Failed(wrong)) }
}

/// Asks every broker for transactions, because only its coordinator knows a transaction. Returns
/// them with their coordinators, ordered by transactional id, and why some brokers did not answer.
pub(crate) async fn listed(
    cluster: &Cluster,
    request: &ListTransactionsRequest,
) -> Result<(Vec<(i32, Listed)>, Vec<String>), Failed> {
    let metadata = cluster.metadata(Some(&[TRANSACTION_STATE.to_string()])).await?;
    let code = |r: &ListTransactionsResponse| r.error_code;
    let (answers, mut wrong) =
        cluster.ask_each(&metadata.brokers, &request.clone().into(), code).await;
    let partitions = metadata.topics.iter().flat_map(|topic| &topic.partitions);
    let leaderless = partitions.filter(|partition| partition.leader_id < 0).count();
    if leaderless > 0 {
        wrong.push(format!(
            "{leaderless} partitions of {TRANSACTION_STATE} have no leader, so their transactions \
             are unknown"
        ));
    }
    let of_broker = |(id, r): (i32, ListTransactionsResponse)| {
        r.transaction_states.into_iter().map(move |t| (id, t))
    };
    let mut found: Vec<(i32, Listed)> = answers.into_iter().flat_map(of_broker).collect();
    found.sort_by(|(_, a), (_, b)| a.transactional_id.cmp(&b.transactional_id));
    Ok((found, wrong))
}

/// Requests the state of a transactional id from its coordinator.
pub(crate) async fn describe(cluster: &Cluster, id: &str) -> Result<TransactionState, Failed> {
    let request = DescribeTransactionsRequest { transactional_ids: vec![id.to_string()] };
    let r: DescribeTransactionsResponse =
        cluster.ask(Target::Transactions(id.to_string()), request).await?;
    match r.transaction_states.into_iter().next() {
        Some(state) if state.error_code == ErrorCode::TRANSACTIONAL_ID_NOT_FOUND => {
            Err(Failed::one(format!(
                "transactional id {id} does not exist, or has expired; `quipu txn list` lists all"
            )))
        }
        Some(state) if state.error_code.is_err() => {
            Err(Failed::one(format!("transactional id {id}: {}", told(state.error_code, None))))
        }
        Some(state) => Ok(state),
        None => Err(Failed::one(format!(
            "the broker's response does not contain transactional id {id}"
        ))),
    }
}

async fn show(args: DescribeArgs) -> Result<(), Failed> {
    let state = describe(&args.remote.open(), &args.id).await?;
    match args.remote.format {
        Format::Text => put(text(&state).trim_end()),
        Format::Json => put(json(&state)),
    }
    Ok(())
}

/// Returns all partitions of a transaction, as topic and number.
pub(crate) fn partitions(state: &TransactionState) -> impl Iterator<Item = (&str, i32)> {
    state.topics.iter().flat_map(|t| t.partitions.iter().map(|number| (t.topic.as_str(), *number)))
}

/// Returns when the transaction began, or `None` if there was none yet.
fn started(state: &TransactionState) -> Option<Timestamp> {
    Some(Timestamp(state.transaction_start_time_ms)).filter(|at| at.0 >= 0)
}

fn text(state: &TransactionState) -> String {
    let head = format!(
        "transactional id {}  state {}  producer {} in epoch {}  timeout {} s\n",
        printable(&state.transactional_id),
        state.transaction_state,
        state.producer_id,
        state.producer_epoch,
        f64::from(state.transaction_timeout_ms) / 1000.0,
    );
    let began =
        started(state).map_or(String::new(), |at| format!("began at {}\n", moment::text(at)));
    let rows: Vec<Vec<String>> = partitions(state)
        .map(|(topic, number)| vec![topic.to_string(), number.to_string()])
        .collect();
    let partitions =
        if rows.is_empty() { String::new() } else { table(&["TOPIC", "PARTITION"], &rows) };
    head + &began + &partitions
}

fn json(state: &TransactionState) -> Value {
    let partition =
        |(topic, partition): (&str, i32)| json!({"topic": topic, "partition": partition});
    json!({"transactional_id": state.transactional_id, "state": state.transaction_state,
        "producer_id": state.producer_id, "producer_epoch": state.producer_epoch,
        "timeout_ms": state.transaction_timeout_ms, "start_time_ms": started(state).map(|at| at.0),
        "partitions": partitions(state).map(partition).collect::<Vec<_>>()})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_are_read_in_any_case() {
        assert_eq!(state("ongoing"), Ok("Ongoing".to_string()));
        assert!(state("open").unwrap_err().contains("none of Empty, Ongoing"));
    }
}
