//! `quipu txn`: lists and describes transactions, and ends those that hang.

use clap::{Args, Subcommand};
use quipu_admin::error::Partial;
use quipu_admin::moment;
use quipu_admin::transactions::{self, TransactionFilter, partitions};
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::describe_transactions::TransactionState;
use quipu_protocol::wire::messages::list_transactions::TransactionState as Listed;
use serde_json::{Value, json};

use crate::arguments::seconds;
use crate::error::{ArgumentError, CommandError};
use crate::names::TransactionName;
use crate::remote::{Format, Remote, put};
use crate::table::{printable, table};
use crate::txn_end::{AbortArgs, CommitArgs};
use crate::visibility::note_hidden;

/// The states of a transaction that Kafka stores.
const STATES: [&str; 6] =
    ["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"];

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
    /// Commit a transaction that hangs, if you know that its producer has committed it
    Commit(CommitArgs),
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
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        match self {
            TxnCommand::List(args) => list(args).await,
            TxnCommand::Describe(args) => show(args).await,
            TxnCommand::Abort(args) => args.run().await,
            TxnCommand::Commit(args) => args.run().await,
        }
    }
}

/// Parses the name of a state in upper or lower case.
fn state(text: &str) -> Result<String, ArgumentError> {
    let known = STATES.iter().find(|state| state.eq_ignore_ascii_case(text));
    known.map(|state| (*state).to_string()).ok_or_else(|| ArgumentError::UnknownState {
        text: text.to_string(),
        known: STATES.join(", "),
    })
}

async fn list(args: ListArgs) -> Result<(), CommandError> {
    let filter = TransactionFilter {
        states: args.state,
        producer_ids: args.producer_id,
        longer_than: args.longer_than,
    };
    let cluster = args.remote.reach().await?;
    let Partial { values: found, failures } = transactions::list(&cluster, filter).await?;
    if found.is_empty() {
        note_hidden(&cluster, "transactions").await;
    }

    match args.remote.format {
        Format::Json => {
            let one = |(broker, t): &(i32, Listed)| {
                json!({
                    "transactional_id": t.transactional_id,
                    "coordinator": broker,
                    "producer_id": t.producer_id,
                    "state": t.transaction_state,
                })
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

            let rows = found.iter().map(row);
            put(table(&["TRANSACTIONAL ID", "STATE", "PRODUCER", "COORDINATOR"], rows).trim_end());
        }
    }

    CommandError::check_all(failures)
}

async fn show(args: DescribeArgs) -> Result<(), CommandError> {
    let state = transactions::describe(&args.remote.reach().await?, &args.id).await?;
    match args.remote.format {
        Format::Text => put(text(&state).trim_end()),
        Format::Json => put(json(&state)),
    }
    Ok(())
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
        if rows.is_empty() { String::new() } else { table(&["TOPIC", "PARTITION"], rows) };

    head + &began + &partitions
}

fn json(state: &TransactionState) -> Value {
    let partition =
        |(topic, partition): (&str, i32)| json!({"topic": topic, "partition": partition});
    json!({
        "transactional_id": state.transactional_id,
        "state": state.transaction_state,
        "producer_id": state.producer_id,
        "producer_epoch": state.producer_epoch,
        "timeout_ms": state.transaction_timeout_ms,
        "start_time_ms": started(state).map(|at| at.0),
        "partitions": partitions(state).map(partition).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_are_read_in_any_case() {
        assert_eq!(state("ongoing"), Ok("Ongoing".to_string()));
        assert!(state("open").unwrap_err().to_string().contains("none of Empty, Ongoing"));
    }
}
