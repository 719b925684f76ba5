//! `kafka-topics`: creates, lists, describes, alters and deletes topics.

mod describe;

use clap::{ArgGroup, Args};
use quipu_admin::configs::Mode;
use quipu_admin::connection::Connection;
use quipu_admin::error::AdminError;
use quipu_admin::topics::{self, NewTopic};
use quipu_protocol::wire::messages::metadata::MetadataResponseTopic;

use self::describe::Filters;
use super::connection::ConnectionFlags;
use super::error::ScriptError;
use super::pattern::{Pattern, matching, name_of};
use crate::arguments::pair;
use crate::confirm;
use crate::error::{ArgumentError, CommandError};
use crate::remote::put;

/// Create, list, describe, alter and delete topics
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("action").required(true)))]
pub(super) struct Topics {
    #[command(flatten)]
    connection: ConnectionFlags,
    /// Create a topic
    #[arg(long, group = "action", requires = "topic")]
    create: bool,
    /// Show the names of topics
    #[arg(long, group = "action")]
    list: bool,
    /// Show the partitions and configs of topics
    #[arg(long, group = "action")]
    describe: bool,
    /// Give topics more partitions
    #[arg(long, group = "action", requires = "topic")]
    alter: bool,
    /// Delete topics
    #[arg(long, group = "action", requires = "topic")]
    delete: bool,
    /// The topic; a regular expression, except with --create
    #[arg(long)]
    topic: Option<String>,
    /// The number of partitions
    #[arg(
        long,
        value_parser = clap::value_parser!(i32).range(1..),
        conflicts_with_all = ["list", "describe", "delete"]
    )]
    partitions: Option<i32>,
    /// The number of replicas of each partition
    #[arg(long, value_parser = clap::value_parser!(i16).range(1..))]
    #[arg(conflicts_with_all = ["list", "describe", "alter", "delete", "replica_assignment"])]
    replication_factor: Option<i16>,
    /// The brokers of each partition, as in 1:2,2:3
    #[arg(
        long,
        value_delimiter = ',', value_parser = replicas,
        conflicts_with_all = ["list", "describe", "delete"]
    )]
    replica_assignment: Vec<Replicas>,
    /// A config of the new topic; may be given more than once
    #[arg(
        long,
        value_name = "NAME=VALUE",
        value_parser = pair,
        conflicts_with_all = ["list", "describe", "delete"]
    )]
    config: Vec<(String, String)>,
    /// Succeed if the topic already exists
    #[arg(long)]
    if_not_exists: bool,
    /// Succeed if no topic matches
    #[arg(long)]
    if_exists: bool,
    /// Leave out internal topics
    #[arg(long)]
    exclude_internal: bool,
    #[command(flatten)]
    filters: Filters,
}

/// The brokers of one partition.
type Replicas = Vec<i32>;

impl Topics {
    pub(super) async fn run(self) -> Result<(), CommandError> {
        if self.alter && (!self.config.is_empty() || self.partitions.is_none()) {
            return Err(ScriptError::AlterWithoutPartitions.into());
        }
        if self.create && self.partitions.is_some() && !self.replica_assignment.is_empty() {
            return Err(ScriptError::AssignmentWithPartitions.into());
        }
        let done = self.act(&self.connection.open()?).await;
        done.inspect_err(|error| put(format!("Error while executing topic command : {error}")))
    }

    async fn act(&self, cluster: &Connection) -> Result<(), CommandError> {
        if self.create {
            return self.create(cluster).await;
        }

        let pattern: Option<Pattern> = self.topic.as_deref().map(str::parse).transpose()?;
        let topics = matching(cluster, pattern.as_ref(), self.exclude_internal).await?;
        let names: Vec<String> = topics.iter().map(|topic| name_of(topic).into()).collect();

        match &self.topic {
            _ if self.list => put(names.join("\n")),
            Some(name) if topics.is_empty() && !self.if_exists => {
                return Err(ScriptError::NoMatchingTopic { pattern: name.to_string() }.into());
            }
            _ if topics.is_empty() => {}
            _ if self.describe => self.filters.describe(cluster, &names).await?,
            _ if self.alter => self.alter(cluster, &topics).await?,
            _ => {
                confirm::before_deleting(cluster, &names).await?;
                let failures = topics::delete(cluster, &names).await?.failures;
                if let Some(first) = failures.into_iter().next() {
                    return Err(as_in_kafka(first));
                }
            }
        }

        Ok(())
    }

    async fn create(&self, cluster: &Connection) -> Result<(), CommandError> {
        let name = self.topic.as_ref().expect("--create requires --topic");
        if name.contains(['.', '_']) {
            put("WARNING: Due to limitations in metric names, topics with a period ('.') or \
                 underscore ('_') could collide. To avoid issues it is best to use either, but \
                 not both.");
        }

        let trimmed = |(name, value): &(String, String)| (name.trim().into(), value.trim().into());
        let topic = NewTopic {
            name: name.clone(),
            partitions: self.partitions,
            replication_factor: self.replication_factor,
            assignments: self.replica_assignment.clone(),
            configs: self.config.iter().map(trimmed).collect(),
            may_exist: self.if_not_exists,
        };

        if !topics::create(cluster, topic).await.map_err(as_in_kafka)?.existed {
            put(format!("Created topic {name}."));
        }
        Ok(())
    }

    async fn alter(
        &self,
        cluster: &Connection,
        topics: &[MetadataResponseTopic],
    ) -> Result<(), CommandError> {
        let count = self.partitions.expect("--alter requires --partitions");
        let mut first_refusal = None;

        for topic in topics {
            // The flag lists all partitions, the request only the new ones.
            let new = self.replica_assignment.iter().skip(topic.partitions.len()).cloned();
            let assignments = (!self.replica_assignment.is_empty()).then(|| new.collect());

            match topics::add_partitions(cluster, name_of(topic), count, assignments, Mode::Apply)
                .await
            {
                Err(refusal @ AdminError::Topic { .. }) => {
                    first_refusal = first_refusal.or(Some(refusal))
                }
                other => other?,
            }
        }

        first_refusal.map_or(Ok(()), |refusal| Err(as_in_kafka(refusal)))
    }
}

/// Reports a refusal as Kafka's script does: without the topic and the error code.
fn as_in_kafka(error: AdminError) -> CommandError {
    match error {
        AdminError::Topic { cause, .. } => ScriptError::Refused(cause).into(),
        other => other.into(),
    }
}

fn replicas(text: &str) -> Result<Replicas, ArgumentError> {
    text.split(':')
        .map(|id| id.trim().parse().map_err(|_| ArgumentError::NotABrokerId { id: id.to_string() }))
        .collect()
}
