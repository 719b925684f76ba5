//! `quipu group`: lists, describes and deletes consumer groups, and moves their offsets.

use clap::{Args, Subcommand};
use quipu_client::Target;
use quipu_core::group::HISTORY;
use quipu_core::time::Timestamp;
use quipu_core::wire::ErrorCode;
use quipu_core::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
};
use quipu_core::wire::resource_type::GROUP;
use serde_json::{Value, json};

use super::admin;
use super::group_view::GroupView;
use super::moment;
use super::names::GroupName;
use super::remote::{Cluster, Failed, Format, Remote, accepted, put, told};
use super::reset::ResetArgs;
use super::table::{printable, table};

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
                vec![
                    g.group_id.clone(),
                    g.group_state.clone(),
                    g.group_type.clone(),
                    g.protocol_type.clone(),
                ]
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
    if args.history {
        return history(&cluster, &args.group, args.remote.format).await;
    }
    match args.remote.format {
        Format::Text => put(view.text().trim_end()),
        Format::Json => put(view.json()),
    }
    Ok(())
}

async fn delete(args: ManyArgs) -> Result<(), Failed> {
    let cluster = args.remote.open();
    let mut gone = Vec::new();
    let mut wrong = Vec::new();
    for group in args.groups.into_iter().chain(args.group) {
        match admin::delete_group(&cluster, &group).await? {
            ErrorCode::NONE => gone.push(group),
            ErrorCode::NON_EMPTY_GROUP => {
                wrong.push(format!(
                    "group {group} has members: stop them first; `quipu group describe {group}` \
                     shows them"
                ));
            }
            code => wrong.push(format!("group {group}: {}", told(code, None))),
        }
    }
    match args.remote.format {
        Format::Json => put(json!({ "deleted": gone })),
        Format::Text => {
            gone.iter().for_each(|group| put(format!("deleted group {}", printable(group))))
        }
    }
    if wrong.is_empty() { Ok(()) } else { Err(Failed(wrong)) }
}

async fn history(cluster: &Cluster, group: &str, format: Format) -> Result<(), Failed> {
    let resource = DescribeConfigsResource {
        resource_type: GROUP,
        resource_name: group.into(),
        configuration_keys: Some(vec![HISTORY.into()]),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let response: DescribeConfigsResponse =
        cluster.ask(Target::Group(group.into()), request).await?;
    response.results.iter().try_for_each(|r| accepted(r.error_code, &r.error_message))?;
    let text =
        response.results.iter().flat_map(|r| &r.configs).find_map(|config| config.value.as_ref());
    let lines =
        text.ok_or(Failed::one("this broker keeps no history of groups; see its log"))?.lines();
    let events = lines
        .filter_map(|line| line.split_once(' '))
        .map(|(ms, event)| (ms.parse().unwrap_or(0_i64), event));
    match format {
        Format::Text => {
            events.for_each(|(ms, event)| put(format!("{}  {event}", moment::text(Timestamp(ms)))))
        }
        Format::Json => put(events
            .map(|(ms, event)| json!({"timestamp": ms, "event": event}))
            .collect::<Value>()),
    }
    Ok(())
}
