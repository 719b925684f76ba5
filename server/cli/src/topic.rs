//! `quipu topic`: creates, lists, describes, alters and deletes topics.

use clap::{Args, Subcommand};
use quipu_admin::configs::{ResourceKind, describe_one};
use quipu_admin::connection::Connection;
use quipu_admin::error::Partial;
use quipu_admin::log_sizes::partition_sizes;
use quipu_admin::topics::{self, NewTopic, TopicDescription};
use quipu_base::text::counted;
use quipu_protocol::wire::messages::metadata::MetadataResponseTopic;
use serde_json::{Value, json};

use crate::alter::AlterArgs;
use crate::arguments::pair;
use crate::config_changes::warn_of_ignored;
use crate::confirm;
use crate::delete_records::DeleteRecordsArgs;
use crate::error::CommandError;
use crate::names::TopicName;
use crate::remote::{Format, Remote, put};
use crate::table::table;
use crate::topic_output::{self, PartitionSizes, size_text, topic_bytes};
use crate::visibility::note_hidden;
use crate::warning::without_effect;

/// The subcommands of `quipu topic`.
#[derive(Debug, Subcommand)]
pub(crate) enum TopicCommand {
    /// Create a topic
    Create(CreateArgs),
    /// Show all topics
    List(ListArgs),
    /// Show partitions, leaders, replicas, offsets, sizes and changed configs of a topic, or of all
    Describe(DescribeArgs),
    /// Change a topic's configs, or give it more partitions
    Alter(AlterArgs),
    /// Delete topics and everything in them
    Delete(DeleteArgs),
    /// Delete the records of a topic before an offset or a time
    #[command(alias = "trim-prefix")]
    DeleteRecords(DeleteRecordsArgs),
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
    /// Show the size of each topic on disk, for one replica
    #[arg(long)]
    sizes: bool,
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
            TopicCommand::DeleteRecords(args) => args.run().await,
        }
    }
}

async fn create(args: CreateArgs) -> Result<(), CommandError> {
    let cluster = args.remote.reach().await?;
    let topic = NewTopic {
        name: args.name.clone(),
        partitions: args.partitions,
        replication_factor: args.replication_factor,
        assignments: Vec::new(),
        configs: args.config.clone(),
        may_exist: args.if_not_exists,
    };

    let made = topics::create(&cluster, topic).await?;
    warn_of_ignored(&args.config);
    if made.existed {
        warn_of_unapplied_flags(&cluster, &args).await;
    }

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
            "created topic {}: {}, replication factor {}",
            args.name,
            counted(made.partitions, "partition"),
            made.replication_factor
        )),
        Format::Text => put(format!("created topic {}", args.name)),
    }

    Ok(())
}

/// Warns of flags that a topic which existed before does not agree with.
async fn warn_of_unapplied_flags(cluster: &Connection, args: &CreateArgs) {
    // A user who may create the topic need not be allowed to describe it.
    let Ok(topic) = topics::find(cluster, &args.name).await else { return };

    let partitions = topic.partitions.len();
    if args.partitions.is_some_and(|wanted| wanted as usize != partitions) {
        let has = counted(partitions, "partition");
        without_effect("--partitions", format_args!("the topic exists, with {has}"));
    }

    if args.replication_factor.is_some_and(|wanted| wanted as usize != replicas(&topic)) {
        let has = counted(replicas(&topic), "replica");
        without_effect("--replication-factor", format_args!("the topic exists, with {has}"));
    }

    let Ok(configs) = describe_one(cluster, ResourceKind::Topic, &args.name).await else { return };
    for (name, value) in &args.config {
        if !configs.iter().any(|has| has.name == *name && has.value.as_ref() == Some(value)) {
            let reason = "the topic exists; `quipu topic alter` changes it";
            without_effect(format_args!("--config {name}"), reason);
        }
    }
}

fn replicas(topic: &MetadataResponseTopic) -> usize {
    topic.partitions.first().map_or(0, |partition| partition.replica_nodes.len())
}

/// Requests the sizes of topics, and tells the user if they are denied.
async fn sizes(
    cluster: &Connection,
    topics: Vec<MetadataResponseTopic>,
) -> Result<PartitionSizes, CommandError> {
    let sizes = partition_sizes(cluster, topics).await?;
    if sizes.is_denied {
        eprintln!(
            "note: not authorized to see sizes: they need an ACL for Describe on the cluster"
        );
    }

    Ok(sizes.bytes)
}

async fn show_all(args: ListArgs) -> Result<(), CommandError> {
    let cluster = args.remote.reach().await?;
    let mut topics = topics::list(&cluster).await?;
    topics.retain(|t| args.internal || !t.is_internal);
    if topics.is_empty() {
        note_hidden(&cluster, "topics").await;
    }

    let sizes = match args.sizes {
        true => Some(sizes(&cluster, topics.clone()).await?),
        false => None,
    };

    match args.remote.format {
        Format::Json => {
            let topic = |t: &MetadataResponseTopic| {
                let mut topic = json!({
                    "topic": t.name,
                    "topic_id": t.topic_id.to_string(),
                    "partitions": t.partitions.len(),
                    "replication_factor": replicas(t),
                    "internal": t.is_internal,
                });

                if let Some(sizes) = &sizes {
                    topic["size_bytes"] = json!(topic_bytes(t, sizes));
                }
                topic
            };

            put(Value::from(topics.iter().map(topic).collect::<Vec<_>>()));
        }
        Format::Text => {
            let row = |t: &MetadataResponseTopic| {
                let mut row = vec![
                    t.name.clone().unwrap_or_default(),
                    t.partitions.len().to_string(),
                    replicas(t).to_string(),
                ];

                row.extend(sizes.as_ref().map(|sizes| size_text(topic_bytes(t, sizes))));
                row
            };

            let mut head = vec!["TOPIC", "PARTITIONS", "REPLICAS"];
            head.extend(args.sizes.then_some("SIZE"));
            put(table(&head, topics.iter().map(row)).trim_end());
        }
    }

    Ok(())
}

async fn describe(args: DescribeArgs) -> Result<(), CommandError> {
    let cluster = args.remote.reach().await?;
    let name = args.name.or(args.topic);
    let Partial { values: topics, mut failures } =
        topics::describe(&cluster, name.as_deref()).await?;
    if topics.is_empty() {
        note_hidden(&cluster, "topics").await;
    }

    let sizes = sizes(&cluster, topics.iter().map(|t| t.metadata.clone()).collect()).await?;
    match args.remote.format {
        Format::Text => topics.iter().for_each(|t| put(topic_output::text(t, &sizes).trim_end())),
        Format::Json => {
            put(topics.iter().map(|t| topic_output::json(t, &sizes)).collect::<Value>())
        }
    }

    failures.extend(topics.iter().flat_map(TopicDescription::failures));
    CommandError::check_all(failures)
}

async fn delete(args: DeleteArgs) -> Result<(), CommandError> {
    let cluster = args.remote.reach().await?;
    let names = [args.names, args.topic].concat();
    confirm::before_deleting(&cluster, &names).await?;
    let Partial { values: gone, failures } = topics::delete(&cluster, &names).await?;

    match args.remote.format {
        Format::Json => put(json!({ "deleted": gone })),
        Format::Text => gone.iter().for_each(|name| put(format!("deleted topic {name}"))),
    }
    CommandError::check_all(failures)
}
