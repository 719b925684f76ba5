//! Asks the user at a terminal before the cluster's own data is deleted.

use std::io::{IsTerminal, stdin};

use quipu_admin::connection::Connection;

use crate::error::CommandError;
use crate::table::printable;
use crate::warning::warn;

const INTERNAL: &str = "The cluster keeps the offsets of groups, the state of transactions and \
                        the schemas of records in its internal topics";
/// The usual topic of every schema registry, and the one with its highest id.
const OF_REGISTRY: [Option<&str>; 2] = [Some("_schemas"), Some("__schemas_ids")];

/// Asks once if any of these topics is internal, and fails unless the answer is yes. Only warns if
/// standard input is no terminal.
pub(crate) async fn before_deleting(
    cluster: &Connection,
    topics: &[String],
) -> Result<(), CommandError> {
    let found = cluster.metadata(Some(topics)).await?.topics;
    let existing = found.into_iter().filter(|topic| topic.error_code.is_none());
    let internal =
        existing.filter(|it| it.is_internal || OF_REGISTRY.contains(&it.name.as_deref()));
    let names: Vec<String> = internal.filter_map(|topic| topic.name).collect();
    if names.is_empty() {
        return Ok(());
    }

    let names = names.join(", ");
    if !stdin().is_terminal() {
        warn(format_args!("this deletes what is in {names}. {INTERNAL}"));
        return Ok(());
    }

    eprint!("{INTERNAL}. Delete what is in {}? (y/n) ", printable(&names));
    let answer = stdin().lines().next().and_then(Result::ok).unwrap_or_default();
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(CommandError::NotConfirmed),
    }
}
