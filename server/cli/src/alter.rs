//! `quipu topic alter`: changes a topic's configs and adds partitions.

use clap::Args;
use quipu_admin::configs::{ConfigChanges, Mode, ResourceKind};
use quipu_admin::topics;
use quipu_base::text::counted;
use serde_json::{Map, json};

use crate::arguments::pair;
use crate::config_changes::{effective_deletions, warn_of_ignored};
use crate::confirm;
use crate::error::CommandError;
use crate::names::TopicName;
use crate::remote::{Format, Remote, put};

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
    #[arg(
        short,
        long,
        value_parser = clap::value_parser!(i32).range(1..),
        required_unless_present_any = ["config", "delete_config"]
    )]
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
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let cluster = self.remote.reach().await?;
        let changes =
            ConfigChanges { set: self.config.clone(), delete: self.delete_config.clone() };
        let mode = if self.dry_run { Mode::Validate } else { Mode::Apply };
        let deleted =
            effective_deletions(&cluster, ResourceKind::Topic, &self.topic, &changes.delete).await;

        let lets_expire =
            |(name, value): &(String, String)| name == "cleanup.policy" && value.contains("delete");
        if !self.dry_run && self.config.iter().any(lets_expire) {
            confirm::before_deleting(&cluster, std::slice::from_ref(&self.topic)).await?;
        }

        let before = topics::alter(&cluster, &self.topic, &changes, self.partitions, mode).await?;

        warn_of_ignored(&self.config);
        self.print(before, &deleted);
        Ok(())
    }

    fn print(&self, before: usize, deleted: &[String]) {
        if self.remote.format == Format::Json {
            let set: Map<String, _> =
                self.config.iter().map(|(n, v)| (n.clone(), json!(v))).collect();
            return put(json!({
                "topic": *self.topic,
                "partitions": self.partitions,
                "set": set,
                "deleted": deleted,
                "dry_run": self.dry_run,
            }));
        }

        let set = |(name, value): &(String, String)| match value.as_str() {
            "" => format!("{name} is empty"),
            _ => format!("{name} is {value}"),
        };
        let mut done: Vec<String> = self.config.iter().map(set).collect();
        done.extend(deleted.iter().map(|name| format!("{name} follows the broker's default")));
        done.extend(
            self.partitions.map(|now| format!("{} instead of {before}", counted(now, "partition"))),
        );

        let topic = &self.topic;
        if done.is_empty() {
            return put(format!("topic {topic} is unchanged"));
        }

        let done = done.join(", ");
        match self.dry_run {
            true => put(format!(
                "topic {topic} can be altered: {done}. Nothing was changed: this was a dry run"
            )),
            false => put(format!("altered topic {topic}: {done}")),
        }
    }
}
