//! `quipu group`: lists, describes and deletes consumer groups, and moves their offsets.

use clap::{Args, Subcommand};
use quipu_core::wire::ErrorCode;
use serde_json::{Value, json};

use super::admin;
use super::group_view::GroupView;
use super::names::GroupName;
use super::remote::{Failed, Format, Remote, put, told};
use super::reset::ResetArgs;
use super::table::table;

/// The subcommands of `quipu group`.
#[derive(Debug, Subcommand)]
pub(crate) enum GroupCommand {
    /// Show all groups
    List(ListArgs),
    /// Show members, committed offsets and lag of a group
    Describe(OneArgs),
    /// Delete groups without members, and their offsets
    Delete(ManyArgs),
    /// Move the committed offsets of a group without members
    ResetOffsets(ResetArgs),
}

/// Flags of `quipu group list`.
#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    remote: Remote,
}

/// Flags of `quipu group describe`.
#[derive(Args, Debug)]
pub(crate) struct OneArgs {
    #[command(flatten)]
    group: GroupName,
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
    pub(crate) async fn run(self) -> Result<(), Failed> {
        match self {
            GroupCommand::List(args) => list(args).await,
            GroupCommand::Describe(args) => describe(args).await,
            GroupCommand::Delete(args) => delete(args).await,
            GroupCommand::ResetOffsets(args) => args.run().await,
        }
    }
}

async fn list(args: ListArgs) -> Result<(), Failed> {
    let (groups, wrong) = admin::list_groups(&args.remote.open()).await?;
    match args.remote.format {
        Format::Json => {
            let one = |g: &quipu_core::wire::messages::list_groups::ListedGroup| json!({"group": g.group_id, "state": g.group_state, "type": g.group_type, "protocol": g.protocol_type});
            put(Value::from(groups.iter().map(one).collect::<Vec<_>>()));
        }
        Format::Text => {
            let row = |g: &quipu_core::wire::messages::list_groups::ListedGroup| {
                vec![g.group_id.clone(), g.group_state.clone(), g.group_type.clone(), g.protocol_type.clone()]
            };
            let rows: Vec<Vec<String>> = groups.iter().map(row).collect();
            put(table(&["GROUP", "STATE", "TYPE", "PROTOCOL"], &rows).trim_end());
        }
    }
    if wrong.is_empty() { Ok(()) } else { Err(Failed(wrong)) }
}

async fn describe(args: OneArgs) -> Result<(), Failed> {
    let cluster = args.remote.open();
    let view = GroupView::look(&cluster, &args.group).await?;
    match args.remote.format {
        Format::Text => put(view.text().trim_end()),
        Format::Json => put(view.json()),
    }
    Ok(())
}

async fn delete(args: ManyArgs) -> Result<(), Failed> {
    let cluster = args.remote.open();
    let (mut gone, mut wrong) = (Vec::new(), Vec::new());
    for group in args.groups.into_iter().chain(args.group) {
        match admin::delete_group(&cluster, &group).await? {
            ErrorCode::NONE => gone.push(group),
            ErrorCode::NON_EMPTY_GROUP => {
                wrong.push(format!(
                    "group {group} has members: stop them first; `quipu group describe {group}` shows them"
                ));
            }
            code => wrong.push(format!("group {group}: {}", told(code, None))),
        }
    }
    match args.remote.format {
        Format::Json => put(json!({ "deleted": gone })),
        Format::Text => gone.iter().for_each(|group| put(format!("deleted group {group}"))),
    }
    if wrong.is_empty() { Ok(()) } else { Err(Failed(wrong)) }
}
