//! `kafka-consumer-groups`: lists, describes and deletes consumer groups, and resets their offsets.

mod describe;
mod reset;

use std::time::Duration;

use clap::{ArgGroup, Args};
use quipu_admin::connection::Connection;
use quipu_admin::error::{AdminError, BrokerError};
use quipu_admin::group_view::GroupView;
use quipu_admin::groups;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::list_groups::ListedGroup;

use self::reset::ResetFlags;
use super::connection::ConnectionFlags;
use super::error::ScriptError;
use crate::error::CommandError;
use crate::remote::put;
use crate::table::Width::{AtLeast, Fixed};
use crate::table::{padded, printable};

const STATES: [&str; 7] = [
    "PreparingRebalance",
    "CompletingRebalance",
    "Stable",
    "Dead",
    "Empty",
    "Assigning",
    "Reconciling",
];

/// List, describe and delete consumer groups, and reset their offsets
#[derive(Args, Debug)]
#[command(
    group(ArgGroup::new("action").required(true)),
    group(ArgGroup::new("groups")),
    group(ArgGroup::new("view"))
)]
pub(super) struct ConsumerGroups {
    #[command(flatten)]
    connection: ConnectionFlags,
    /// Show the names of all groups
    #[arg(long, group = "action", conflicts_with = "group")]
    list: bool,
    /// Show the offsets, members or state of groups
    #[arg(long, group = "action", requires = "groups")]
    describe: bool,
    /// Delete groups without members
    #[arg(long, group = "action", requires = "groups", conflicts_with = "view")]
    delete: bool,
    /// Move the committed offsets of groups without members
    #[arg(
        long,
        group = "action",
        requires_all = ["groups", "topics", "position"],
        conflicts_with = "view"
    )]
    reset_offsets: bool,
    /// A group; may be given more than once
    #[arg(long, group = "groups")]
    group: Vec<String>,
    /// All groups
    #[arg(long, group = "groups")]
    all_groups: bool,
    /// Describe offsets and lag, which is the default
    #[arg(long = "offsets", group = "view", conflicts_with = "list")]
    _offsets: bool,
    /// Describe the members
    #[arg(long, group = "view", conflicts_with = "list")]
    members: bool,
    /// Show the state; with --list and values, only the groups in these states
    #[arg(
        long,
        group = "view",
        num_args = 0..=1,
        value_delimiter = ',', value_parser = STATES,
        ignore_case = true
    )]
    state: Option<Vec<String>>,
    /// How long to try each request
    #[arg(long, value_name = "MS")]
    timeout: Option<u32>,
    #[command(flatten)]
    reset: ResetFlags,
}

impl ConsumerGroups {
    pub(super) async fn run(self) -> Result<(), CommandError> {
        if self.describe && self.state.as_ref().is_some_and(|states| !states.is_empty()) {
            return Err(ScriptError::StateWithoutList.into());
        }

        let mut cluster = self.connection.open()?;
        cluster.timeout =
            self.timeout.map_or(cluster.timeout, |ms| Duration::from_millis(ms.into()));
        if self.list {
            return self.list(&cluster).await;
        }

        let mut groups = self.group.clone();
        if self.all_groups {
            groups.extend(consumer_groups(&cluster).await?.into_iter().map(|g| g.group_id));
        }

        groups.sort();
        groups.dedup();
        if self.describe {
            self.describe(&cluster, &groups).await
        } else if self.delete {
            delete(&cluster, &groups).await
        } else {
            self.reset.run(&cluster, &groups).await
        }
    }

    async fn list(&self, cluster: &Connection) -> Result<(), CommandError> {
        let mut groups = consumer_groups(cluster).await?;
        let Some(states) = &self.state else {
            groups.iter().for_each(|g| put(printable(&g.group_id)));
            return Ok(());
        };

        groups.retain(|g| {
            states.is_empty() || states.iter().any(|s| s.eq_ignore_ascii_case(&g.group_state))
        });

        let rows: Vec<_> =
            groups.into_iter().map(|g| vec![g.group_id + &" ".repeat(10), g.group_state]).collect();
        put(padded(&[("GROUP", AtLeast(25)), ("STATE", Fixed(20))], &rows, " ").join("\n"));
        Ok(())
    }

    async fn describe(&self, cluster: &Connection, groups: &[String]) -> Result<(), CommandError> {
        for group in groups {
            let Some(view) = GroupView::find(cluster, group).await? else {
                put(format!(
                    "\nError: Executing consumer group command failed due to \
                     org.apache.kafka.common.errors.GroupIdNotFoundException: Group {} not found.",
                    printable(group)
                ));
                continue;
            };

            match view.group.group_state.as_str() {
                "Stable" => {}
                "Empty" | "Dead" => {
                    eprintln!("\nConsumer group '{}' has no active members.", printable(group))
                }
                _ => eprintln!("\nWarning: Consumer group '{}' is rebalancing.", printable(group)),
            }

            match self.state {
                Some(_) => describe::state(cluster, &view).await?,
                None if self.members => describe::members(&view),
                None => describe::offsets(&view),
            }
        }

        Ok(())
    }
}

/// Returns the groups of consumers, without those of other protocols such as Kafka Connect's.
async fn consumer_groups(cluster: &Connection) -> Result<Vec<ListedGroup>, CommandError> {
    let mut groups = groups::list(cluster).await?.into_result()?;
    groups.retain(|g| matches!(g.protocol_type.as_str(), "" | "consumer"));
    Ok(groups)
}

/// Deletes groups. As in Kafka, a refusal is a part of the output and does not change the exit
/// code.
async fn delete(cluster: &Connection, groups: &[String]) -> Result<(), CommandError> {
    let deleted = groups::delete(cluster, groups).await?;
    let mut refused = Vec::new();
    for failure in deleted.failures {
        let (group, code) = match failure {
            AdminError::GroupNotEmpty { group } => (group, ErrorCode::NON_EMPTY_GROUP),
            AdminError::Group { group, cause } => (group, cause.code),
            other => return Err(other.into()),
        };

        refused.push(format!(
            "* Group '{}' could not be deleted due to: {}",
            printable(&group),
            exception(code)
        ));
    }

    let gone: Vec<String> = deleted.values.iter().map(|group| printable(group)).collect();
    let gone = gone.join("', '");
    if refused.is_empty() {
        put(format!("Deletion of requested consumer groups ('{gone}') was successful."));
        return Ok(());
    }

    put(format!("\nError: Deletion of some consumer groups failed:\n{}", refused.join("\n")));
    if !gone.is_empty() {
        put(format!("\nThese consumer groups were deleted successfully: '{gone}'"));
    }
    Ok(())
}

fn exception(code: ErrorCode) -> String {
    let exception = match code {
        ErrorCode::NON_EMPTY_GROUP => "GroupNotEmptyException: The group is not empty.",
        ErrorCode::GROUP_ID_NOT_FOUND => "GroupIdNotFoundException: The group id does not exist.",
        _ => return BrokerError::new(code, None).to_string(),
    };
    format!("org.apache.kafka.common.errors.{exception}")
}
