//! `kafka-topics`: creates, lists, describes, alters and deletes topics.

mod describe;

use clap::{ArgGroup, Args};
use quipu_core::wire::ErrorCode;
use quipu_core::wire::messages::create_partitions::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use quipu_core::wire::messages::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use quipu_core::wire::messages::metadata::MetadataResponseTopic;

use self::describe::Filters;
use super::connection::Connection;
use super::pattern::{Pattern, matching, name_of};
use crate::cli::admin::{self, Verdict};
use crate::cli::remote::{Cluster, Failed, put};
use crate::cli::topic::pair;

/// Create, list, describe, alter and delete topics
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("action").required(true)))]
pub(super) struct Topics {
    #[command(flatten)]
    connection: Connection,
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
    #[arg(long, value_parser = clap::value_parser!(i32).range(1..), conflicts_with_all = ["list", "describe", "delete"])]
    partitions: Option<i32>,
    /// The number of replicas of each partition
    #[arg(long, value_parser = clap::value_parser!(i16).range(1..))]
    #[arg(conflicts_with_all = ["list", "describe", "alter", "delete", "replica_assignment"])]
    replication_factor: Option<i16>,
    /// The brokers of each partition, as in 1:2,2:3
    #[arg(long, value_delimiter = ',', value_parser = replicas, conflicts_with_all = ["list", "describe", "delete"])]
    replica_assignment: Vec<Replicas>,
    /// A config of the new topic; may be given more than once
    #[arg(long, value_name = "NAME=VALUE", value_parser = pair, conflicts_with_all = ["list", "describe", "delete"])]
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
    pub(super) async fn run(self) -> Result<(), Failed> {
        if self.alter && (!self.config.is_empty() || self.partitions.is_none()) {
            return Err(Failed::one(
                "--alter needs --partitions, and changes no configs; `kafka-configs --alter` does",
            ));
        }
        if self.create && self.partitions.is_some() && !self.replica_assignment.is_empty() {
            return Err(Failed::one(
                "--replica-assignment sets the number of partitions; leave out --partitions",
            ));
        }
        let done = self.act(&self.connection.open()?).await;
        done.inspect_err(|Failed(why)| {
            put(format!("Error while executing topic command : {}", why.join("; ")))
        })
    }

    async fn act(&self, cluster: &Cluster) -> Result<(), Failed> {
        if self.create {
            return self.create(cluster).await;
        }
        let pattern: Option<Pattern> = self.topic.as_deref().map(str::parse).transpose()?;
        let topics = matching(cluster, pattern.as_ref(), self.exclude_internal).await?;
        let names: Vec<String> = topics.iter().map(|topic| name_of(topic).into()).collect();
        match &self.topic {
            _ if self.list => put(names.join("\n")),
            Some(name) if topics.is_empty() && !self.if_exists => {
                return Err(Failed::one(format!("Topic '{name}' does not exist as expected")));
            }
            _ if topics.is_empty() => {}
            _ if self.describe => self.filters.describe(cluster, &names).await?,
            _ if self.alter => self.alter(cluster, &topics).await?,
            _ => {
                let results = admin::delete_topics(cluster, &names).await?.responses;
                results.into_iter().try_for_each(|r| judge((r.error_code, r.error_message)))?;
            }
        }
        Ok(())
    }

    async fn create(&self, cluster: &Cluster) -> Result<(), Failed> {
        let name = self.topic.as_ref().expect("--create requires --topic");
        if name.contains(['.', '_']) {
            put("WARNING: Due to limitations in metric names, topics with a period ('.') or \
                 underscore ('_') could collide. To avoid issues it is best to use either, but \
                 not both.");
        }
        let config = |(name, value): &(String, String)| CreatableTopicConfig {
            name: name.trim().into(),
            value: Some(value.trim().into()),
        };
        let assignment = |(partition_index, broker_ids)| CreatableReplicaAssignment {
            partition_index,
            broker_ids,
        };
        let topic = CreatableTopic {
            name: name.clone(),
            num_partitions: self.partitions.unwrap_or(-1),
            replication_factor: self.replication_factor.unwrap_or(-1),
            assignments: (0..).zip(self.replica_assignment.clone()).map(assignment).collect(),
            configs: self.config.iter().map(config).collect(),
        };
        let made = admin::create_topic(cluster, topic).await?;
        if made.error_code != ErrorCode::TOPIC_ALREADY_EXISTS || !self.if_not_exists {
            judge((made.error_code, made.error_message))?;
            put(format!("Created topic {name}."));
        }
        Ok(())
    }

    async fn alter(
        &self,
        cluster: &Cluster,
        topics: &[MetadataResponseTopic],
    ) -> Result<(), Failed> {
        let mut verdicts = Vec::new();
        for topic in topics {
            // The flag lists all partitions, the request only the new ones.
            let new = self.replica_assignment.iter().skip(topic.partitions.len());
            let new = new.map(|ids| CreatePartitionsAssignment { broker_ids: ids.clone() });
            let grown = CreatePartitionsTopic {
                name: name_of(topic).into(),
                count: self.partitions.expect("--alter requires --partitions"),
                assignments: (!self.replica_assignment.is_empty()).then(|| new.collect()),
            };
            verdicts.push(admin::add_partitions(cluster, grown, false).await?);
        }
        verdicts.into_iter().try_for_each(judge)
    }
}

fn judge((code, message): Verdict) -> Result<(), Failed> {
    if code.is_none() {
        Ok(())
    } else {
        Err(Failed::one(message.as_deref().unwrap_or(code.message())))
    }
}

fn replicas(text: &str) -> Result<Replicas, String> {
    text.split(':')
        .map(|id| id.trim().parse().map_err(|_| format!("'{id}' is not a broker id")))
        .collect()
}
