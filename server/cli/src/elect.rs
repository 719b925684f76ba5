//! `quipu cluster elect`: puts preferred leaders back, or lets replicas lead that may lack records.

use clap::{ArgGroup, Args};
use quipu_admin::elections::{self, ElectionType};
use quipu_base::text::named;
use serde_json::json;

use crate::error::CommandError;
use crate::remote::{Format, Remote, partitions_json, put};

/// Flags of `quipu cluster elect`.
#[derive(Args, Debug)]
#[command(after_help = HELP)]
#[command(group = ArgGroup::new("which").args(["topic", "all"]))]
pub(crate) struct ElectArgs {
    /// Only partitions of this topic
    #[arg(short, long)]
    topic: Option<String>,
    /// Only this partition of the topic; may be given more than once
    #[arg(short, long, requires = "topic", conflicts_with = "all")]
    #[arg(value_parser = clap::value_parser!(i32).range(0..))]
    partition: Vec<i32>,
    /// All topics, including the internal ones [default, except with --unclean]
    #[arg(long)]
    all: bool,
    /// Let a running replica lead each partition that has no leader. Records that only other
    /// replicas have are lost [default: put the preferred leaders back]
    #[arg(long, requires = "which")]
    unclean: bool,
    #[command(flatten)]
    remote: Remote,
}

const HELP: &str = "Examples:
  quipu cluster elect                           put all preferred leaders back
  quipu cluster elect --unclean -t orders -p 0  continue without the records of a broker \
  that is lost for good";

impl ElectArgs {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let cluster = self.remote.reach().await?;
        let election = if self.unclean { ElectionType::Unclean } else { ElectionType::Preferred };
        let elected =
            elections::elect(&cluster, election, self.topic.as_deref(), &self.partition).await?;

        self.print(&elected.values);
        CommandError::check_all(elected.failures)
    }

    fn print(&self, elected: &[(String, i32)]) {
        match self.remote.format {
            Format::Json => put(json!({"elected": partitions_json(elected)})),
            Format::Text if elected.is_empty() => put("no partition got a new leader"),
            Format::Text => put(format!("new leaders: {}", named(elected))),
        }
    }
}
