//! Asks the user at a terminal before the cluster's own data is deleted.

use std::io::{IsTerminal, stdin};

use quipu_admin::connection::Connection;

use super::error::CommandError;
use super::table::printable;

/// Asks once if any of these topics is internal, and fails unless the answer is yes. Asks nothing
/// if standard input is no terminal.
pub(crate) async fn before_deleting(
    cluster: &Connection,
    topics: &[String],
) -> Result<(), CommandError> {
    if !stdin().is_terminal() {
        return Ok(());
    }

    let found = cluster.metadata(Some(topics)).await?.topics;
    let internal = found.into_iter().filter(|topic| topic.is_internal);
    let names: Vec<String> = internal.filter_map(|topic| topic.name).collect();
    if names.is_empty() {
        return Ok(());
    }

    eprint!(
        "The cluster keeps the offsets of groups and the state of transactions in its internal \
         topics. Delete what is in {}? (y/n) ",
        printable(&names.join(", "))
    );

    let answer = stdin().lines().next().and_then(Result::ok).unwrap_or_default();
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(CommandError::NotConfirmed),
    }
}
