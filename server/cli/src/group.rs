//! `quipu group`: lists, describes and deletes consumer groups, and moves their offsets.

use clap::{Args, Subcommand};
use quipu_admin::error::Partial;
use quipu_admin::group_view::GroupView;
use quipu_admin::groups::{self, GroupEvent};
use quipu_admin::moment;
use quipu_base::text::named;
use quipu_client::TopicPartition;
use quipu_protocol::wire::messages::list_groups::ListedGroup;
use serde_json::{Value, json};

use crate::error::CommandError;
use crate::group_config::GroupConfigArgs;
use crate::group_output;
use crate::names::GroupName;
use crate::remote::{Format, Remote, put};
use crate::reset::ResetArgs;
use crate::table::{printable, table};
use crate::visibility::note_hidden;

/// The subcommands of `quipu group`.
#[derive(Debug, Subcommand)]
pub(crate) enum GroupCommand {
    /// Show all groups
    List(Remote),
    /// Show members, committed offsets and lag of a group
    Describe(OneArgs),
    /// Delete groups without members, and their offsets
    Delete(ManyArgs),
    /// Move the committed offsets of a group without members
    ResetOffsets(ResetArgs),
    /// Show or change the configs of a group
    Config(GroupConfigArgs),
}

/// Flags of `quipu group describe`.
#[derive(Args, Debug)]
pub(crate) struct OneArgs {
    #[command(flatten)]
    group: GroupName,
    /// Show the last rebalances with their causes, since the coordinator took over
    #[arg(long)]
    history: bool,
    #[command(flatten)]
    remote: Remote,
}

/// Flags of `quipu group delete`.
#[derive(Args, Debug)]
pub(crate) struct ManyArgs {
    /// The groups
    #[arg(value_name = "GROUP", required_unless_present = "group")]
    groups: Vec<String>,
    /// A group, with the same flag as in Kafka's tools; may be given more than once
    #[arg(short, long)]
    group: Vec<String>,
    #[command(flatten)]
    remote: Remote,
}

impl GroupCommand {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        match self {
            GroupCommand::List(remote) => list(remote).await,
            GroupCommand::Describe(args) => describe(args).await,
            GroupCommand::Delete(args) => delete(args).await,
            GroupCommand::ResetOffsets(args) => args.run().await,
            GroupCommand::Config(args) => args.run().await,
        }
    }
}

async fn list(remote: Remote) -> Result<(), CommandError> {
    let cluster = remote.reach().await?;
    let Partial { values: groups, failures } = groups::list(&cluster).await?;
    if groups.is_empty() {
        note_hidden(&cluster, "groups").await;
    }

    match remote.format {
        Format::Json => {
            let one = |g: &ListedGroup| {
                json!({
                    "group": g.group_id,
                    "state": g.group_state,
                    "type": g.group_type,
                    "protocol": g.protocol_type,
                })
            };

            put(Value::from(groups.iter().map(one).collect::<Vec<_>>()));
        }
        Format::Text => {
            let row = |g: &ListedGroup| {
                vec![
                    g.group_id.clone(),
                    g.group_state.clone(),
                    g.group_type.clone(),
                    g.protocol_type.clone(),
                ]
            };

            put(table(&["GROUP", "STATE", "TYPE", "PROTOCOL"], groups.iter().map(row)).trim_end());
        }
    }

    CommandError::check_all(failures)
}

async fn describe(args: OneArgs) -> Result<(), CommandError> {
    let cluster = args.remote.reach().await?;
    let view = GroupView::describe(&cluster, &args.group).await?;
    if args.history {
        print_history(&groups::history(&cluster, &args.group).await?, args.remote.format);
        return Ok(());
    }

    if view.partitions().is_empty() {
        note_hidden(&cluster, "the offsets of topics").await;
    }

    match args.remote.format {
        Format::Text => put(group_output::text(&view).trim_end()),
        Format::Json => put(group_output::json(&view)),
    }

    note_partitions(view.uncommitted(), "the lag leaves out what has no committed offset");
    note_partitions(view.without_end(), "the lag is unknown where a leader is missing");
    CommandError::check_all(view.denials())
}

fn note_partitions<'a>(partitions: impl Iterator<Item = &'a TopicPartition>, note: &str) {
    let partitions: Vec<_> = partitions.map(|of| (of.topic.to_string(), of.partition)).collect();

    if !partitions.is_empty() {
        eprintln!("note: {note}: {}", printable(&named(&partitions)));
    }
}

async fn delete(args: ManyArgs) -> Result<(), CommandError> {
    let cluster = args.remote.reach().await?;
    let Partial { values: gone, failures } =
        groups::delete(&cluster, &[args.groups, args.group].concat()).await?;

    match args.remote.format {
        Format::Json => put(json!({ "deleted": gone })),
        Format::Text => {
            gone.iter().for_each(|group| put(format!("deleted group {}", printable(group))))
        }
    }
    CommandError::check_all(failures)
}

fn print_history(events: &[GroupEvent], format: Format) {
    match format {
        Format::Text => {
            for event in events {
                put(format!("{}  {}", moment::text(event.at), event.text));
            }
        }
        Format::Json => {
            let one = |event: &GroupEvent| json!({"timestamp": event.at.0, "event": event.text});
            put(events.iter().map(one).collect::<Value>());
        }
    }
}
