//! `quipu topic`: creates, lists, describes, alters and deletes topics.

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use quipu_admin::error::Partial;
use quipu_admin::text::list;
use quipu_admin::topics::{self, NewTopic, PartitionOffsets, TopicDescription};
use quipu_core::wire::messages::metadata::MetadataResponseTopic;
use serde_json::{Value, json};

use super::alter::AlterArgs;
use super::arguments::pair;
use super::error::CommandError;
use super::names::TopicName;
use super::remote::{Format, Remote, put};
use super::table::{printable, table};
use super::visibility::note_hidden;

/// The subcommands of `quipu topic`.
#[derive(Debug, Subcommand)]
pub(crate) enum TopicCommand {
    /// Create a topic
    Create(CreateArgs),
    /// Show all topics
    List(ListArgs),
    /// Show partitions, leaders, replicas, offsets and changed configs of one topic, or of all
    Describe(DescribeArgs),
    /// Change a topic's configs, or give it more partitions
    Alter(AlterArgs),
    /// Delete topics and everything in them
    Delete(DeleteArgs),
}

/// Flags of `quipu topic create`.
#[derive(Args, Debug)]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    name: TopicName,
    /// The number of partitions [default: the broker's num.partitions]
    #[arg(short, long, value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// The number of replicas of each partition [default: the broker's default.replication.factor]
    #[arg(short, long, value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// A config of the topic; may be given more than once
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = pair)]
    config: Vec<(String, String)>,
    /// Succeed if the topic already exists
    #[arg(long)]
    if_not_exists: bool,
    #[command(flatten)]
    remote: Remote,
}

/// Flags of `quipu topic list`.
#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    /// Show internal topics too
    #[arg(long)]
    internal: bool,
    #[command(flatten)]
    remote: Remote,
}

/// Flags of `quipu topic describe`.
#[derive(Args, Debug)]
pub(crate) struct DescribeArgs {
    /// The topic; all topics if it is omitted
    #[arg(value_name = "TOPIC")]
    name: Option<String>,
    /// The topic, with the same flag as in kcat and Kafka's tools
    #[arg(short, long, conflicts_with = "name")]
    topic: Option<String>,
    #[command(flatten)]
    remote: Remote,
}

/// Flags of `quipu topic delete`.
#[derive(Args, Debug)]
pub(crate) struct DeleteArgs {
    /// The topics
    #[arg(value_name = "TOPIC", required_unless_present = "topic")]
    names: Vec<String>,
    /// A topic, with the same flag as in Kafka's tools; may be given more than once
    #[arg(short, long)]
    topic: Vec<String>,
    #[command(flatten)]
    remote: Remote,
}

impl TopicCommand {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        match self {
            TopicCommand::Create(args) => create(args).await,
            TopicCommand::List(args) => show_all(args).await,
            TopicCommand::Describe(args) => describe(args).await,
            TopicCommand::Alter(args) => args.run().await,
            TopicCommand::Delete(args) => delete(args).await,
        }
    }
}

async fn create(args: CreateArgs) -> Result<(), CommandError> {
    let cluster = args.remote.open();
    let topic = NewTopic {
        name: args.name.clone(),
        partitions: args.partitions,
        replication_factor: args.replication_factor,
        assignments: Vec::new(),
        configs: args.config,
        may_exist: args.if_not_exists,
    };

    let made = topics::create(&cluster, topic).await?;

    match args.remote.format {
        Format::Json => put(json!({
            "topic": *args.name,
            "created": !made.existed,
            "topic_id": made.id.to_string(),
            "partitions": made.partitions,
            "replication_factor": made.replication_factor,
        })),
        Format::Text if made.existed => put(format!("topic {} exists already", args.name)),
        Format::Text if made.partitions > 0 => put(format!(
            "created topic {}: {} partitions, replication factor {}",
            args.name, made.partitions, made.replication_factor
        )),
        Format::Text => put(format!("created topic {}", args.name)),
    }

    Ok(())
}

async fn show_all(args: ListArgs) -> Result<(), CommandError> {
    let cluster = args.remote.open();
    let mut topics = topics::list(&cluster).await?;
    topics.retain(|t| args.internal || !t.is_internal);
    if topics.is_empty() {
        note_hidden(&cluster, "topics").await;
    }

    let replicas =
        |t: &MetadataResponseTopic| t.partitions.first().map_or(0, |p| p.replica_nodes.len());
    match args.remote.format {
        Format::Json => {
            let topic = |t: &MetadataResponseTopic| {
                json!({
                    "topic": t.name,
                    "topic_id": t.topic_id.to_string(),
                    "partitions": t.partitions.len(),
                    "replication_factor": replicas(t),
                    "internal": t.is_internal,
                })
            };

            put(Value::from(topics.iter().map(topic).collect::<Vec<_>>()));
        }
        Format::Text => {
            let row = |t: &MetadataResponseTopic| {
                vec![
                    t.name.clone().unwrap_or_default(),
                    t.partitions.len().to_string(),
                    replicas(t).to_string(),
                ]
            };

            put(table(
                &["TOPIC", "PARTITIONS", "REPLICAS"],
                &topics.iter().map(row).collect::<Vec<_>>(),
            )
            .trim_end());
        }
    }

    Ok(())
}

async fn describe(args: DescribeArgs) -> Result<(), CommandError> {
    let cluster = args.remote.open();
    let name = args.name.or(args.topic);
    let topics = topics::describe(&cluster, name.as_deref()).await?;
    if topics.is_empty() {
        note_hidden(&cluster, "topics").await;
    }

    match args.remote.format {
        Format::Text => topics.iter().for_each(|topic| put(described(topic).trim_end())),
        Format::Json => put(topics.iter().map(described_json).collect::<Value>()),
    }
    CommandError::check_all(topics.iter().flat_map(TopicDescription::failures).collect())
}

fn shown(config_value: &Option<String>) -> &str {
    config_value.as_deref().unwrap_or("(hidden)")
}

fn offset_text(found: &PartitionOffsets, partition: i32) -> String {
    match found.get(&partition) {
        Some(Ok(offset)) => offset.to_string(),
        Some(Err(code)) => code.to_string(),
        None => "-".into(),
    }
}

fn described(description: &TopicDescription) -> String {
    let TopicDescription { metadata: topic, configs, configs_error, starts, ends } = description;

    let name = topic.name.as_deref().unwrap_or_default();
    let mut partitions: Vec<_> = topic.partitions.iter().collect();
    partitions.sort_by_key(|p| p.partition_index);

    let row = |p: &&quipu_core::wire::messages::metadata::MetadataResponsePartition| {
        let leader = if p.leader_id < 0 { "none".to_string() } else { p.leader_id.to_string() };
        vec![
            p.partition_index.to_string(),
            leader,
            p.leader_epoch.to_string(),
            list(&p.replica_nodes),
            list(&p.isr_nodes),
            offset_text(starts, p.partition_index),
            offset_text(ends, p.partition_index),
        ]
    };

    let rows: Vec<Vec<String>> = partitions.iter().map(row).collect();
    let head = ["PARTITION", "LEADER", "EPOCH", "REPLICAS", "ISR", "START", "END"];
    let mut out = format!("topic {name}  id {}  {} partitions\n", topic.topic_id, rows.len());

    if let Some(cause) = configs_error {
        out.push_str(&format!("  (configs not known: {})\n", cause.code));
    }

    for (name, value) in configs {
        out.push_str(&format!("  {}={}\n", printable(name), printable(shown(value))));
    }
    out + &table(&head, &rows)
}

fn described_json(description: &TopicDescription) -> Value {
    let TopicDescription { metadata: topic, configs, configs_error, starts, ends } = description;

    let name = topic.name.as_deref().unwrap_or_default();
    let offset = |found: &PartitionOffsets, partition: i32| match found.get(&partition) {
        Some(Ok(offset)) => json!(offset),
        _ => Value::Null,
    };
    let partition = |p: &quipu_core::wire::messages::metadata::MetadataResponsePartition| {
        json!({
            "partition": p.partition_index,
            "leader": p.leader_id,
            "leader_epoch": p.leader_epoch,
            "replicas": p.replica_nodes,
            "isr": p.isr_nodes,
            "start_offset": offset(starts, p.partition_index),
            "end_offset": offset(ends, p.partition_index),
        })
    };

    let configs: BTreeMap<&String, &str> =
        configs.iter().map(|(name, value)| (name, shown(value))).collect();
    json!({
        "topic": name,
        "topic_id": topic.topic_id.to_string(),
        "configs": configs_error.is_none().then_some(configs),
        "configs_error": configs_error.as_ref().map(ToString::to_string),
        "partitions": topic.partitions.iter().map(partition).collect::<Vec<_>>(),
    })
}

async fn delete(args: DeleteArgs) -> Result<(), CommandError> {
    let cluster = args.remote.open();
    let Partial { values: gone, failures } =
        topics::delete(&cluster, &[args.names, args.topic].concat()).await?;

    match args.remote.format {
        Format::Json => put(json!({ "deleted": gone })),
        Format::Text => gone.iter().for_each(|name| put(format!("deleted topic {name}"))),
    }
    CommandError::check_all(failures)
}
