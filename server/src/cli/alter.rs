//! `quipu topic alter`: changes a topic's configs and adds partitions.

use clap::Args;
use quipu_core::wire::messages::create_partitions::CreatePartitionsTopic;
use quipu_core::wire::messages::incremental_alter_configs::AlterConfigsResource;
use quipu_core::wire::resource_type::TOPIC;
use serde_json::{Map, json};

use super::admin::{self, Verdict};
use super::names::TopicName;
use super::offsets::topic_of;
use super::remote::{Cluster, Failed, Format, Remote, put, told};
use super::topic::pair;

/// Flags of `quipu topic alter`.
#[derive(Args, Debug)]
#[command(
    after_help = "With more partitions, records of a key that were written before stay where they \
                  are, and later ones may go to another partition. A topic cannot get fewer \
                  partitions. `quipu cluster reassign` changes its replicas."
)]
pub(crate) struct AlterArgs {
    #[command(flatten)]
    topic: TopicName,
    /// The new number of partitions of the topic
    #[arg(short, long, value_parser = clap::value_parser!(i32).range(1..), required_unless_present_any = ["config", "delete_config"])]
    partitions: Option<i32>,
    /// Set a config of the topic; may be given more than once
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = pair)]
    config: Vec<(String, String)>,
    /// Remove a config from the topic, so that the broker's default applies again; may be given
    /// more than once
    #[arg(short = 'x', long, value_name = "NAME")]
    delete_config: Vec<String>,
    /// Only check the changes
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    remote: Remote,
}

impl AlterArgs {
    /// Makes all requested changes, or none if the broker refuses any of them.
    pub(crate) async fn run(self) -> Result<(), Failed> {
        let cluster = self.remote.open();
        let names = [self.topic.to_string()];
        let metadata = cluster.metadata(Some(&names)).await?;
        let before = topic_of(&metadata, &self.topic)?.partitions.len();
        for validate_only in [true, false] {
            self.alter_configs(&cluster, validate_only).await?;
            self.add_partitions(&cluster, validate_only).await?;
            if self.dry_run {
                break;
            }
        }
        self.print(before);
        Ok(())
    }

    async fn alter_configs(&self, cluster: &Cluster, validate_only: bool) -> Result<(), Failed> {
        let configs = admin::config_changes(&self.config, &self.delete_config);
        if configs.is_empty() {
            return Ok(());
        }
        let resource = AlterConfigsResource {
            resource_type: TOPIC,
            resource_name: self.topic.to_string(),
            configs,
        };
        self.judge(admin::alter_configs(cluster, resource, validate_only).await?)
    }

    async fn add_partitions(&self, cluster: &Cluster, validate_only: bool) -> Result<(), Failed> {
        let Some(count) = self.partitions else { return Ok(()) };
        let topic =
            CreatePartitionsTopic { name: self.topic.to_string(), count, assignments: None };
        self.judge(admin::add_partitions(cluster, topic, validate_only).await?)
    }

    fn judge(&self, (code, why): Verdict) -> Result<(), Failed> {
        if code.is_err() {
            return Err(Failed::one(format!(
                "topic {}: {}",
                self.topic,
                told(code, why.as_deref())
            )));
        }
        Ok(())
    }

    fn print(&self, before: usize) {
        if self.remote.format == Format::Json {
            let set: Map<String, _> =
                self.config.iter().map(|(n, v)| (n.clone(), json!(v))).collect();
            return put(json!({"topic": *self.topic, "partitions": self.partitions, "set": set,
                "deleted": self.delete_config, "dry_run": self.dry_run}));
        }
        let mut done: Vec<String> =
            self.config.iter().map(|(name, value)| format!("{name} is {value}")).collect();
        done.extend(
            self.delete_config.iter().map(|name| format!("{name} follows the broker's default")),
        );
        done.extend(self.partitions.map(|now| format!("{now} partitions instead of {before}")));
        let topic = &self.topic;
        let done = done.join(", ");
        match self.dry_run {
            true => put(format!(
                "topic {topic} can be altered: {done}. Nothing was changed: this was a dry run"
            )),
            false => put(format!("altered topic {topic}: {done}")),
        }
    }
}
