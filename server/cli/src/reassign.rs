//! `quipu cluster reassign`: moves replicas of partitions, shows the progress, and cancels it.

mod follow;
mod progress;

use std::collections::{BTreeMap, BTreeSet};

use clap::{ArgGroup, Args};
use quipu_admin::balancer;
use quipu_admin::configs::Mode;
use quipu_admin::connection::Connection;
use quipu_admin::reassignments::placement::Move;
use quipu_admin::reassignments::progress::{Partition, Reassignment, measure};
use quipu_admin::reassignments::{self, Goal, PartitionFilter};
use quipu_admin::text::named;
use quipu_base::balancer::command::BalancerCommand;
use quipu_base::config::balancer::BalancerMode;
use serde_json::{Value, json};

use crate::error::CommandError;
use crate::remote::{Format, Remote, put};
use crate::visibility::note_hidden;
use crate::warning::tell;

/// Flags of `quipu cluster reassign`.
#[derive(Args, Debug)]
#[command(after_help = HELP)]
#[command(
    group = ArgGroup::new("what")
        .args(["from", "to", "replication_factor", "list", "cancel"])
        .required(true)
        .multiple(true)
)]
#[command(group = ArgGroup::new("which").args(["topic", "from", "all"]).multiple(true))]
pub(crate) struct ReassignArgs {
    /// Only partitions of this topic; may be given more than once
    #[arg(short, long)]
    topic: Vec<String>,
    /// Only this partition of the topic; may be given more than once
    #[arg(short, long, requires = "topic", value_parser = clap::value_parser!(i32).range(0..))]
    partition: Vec<i32>,
    /// All topics, including the internal ones
    #[arg(long, conflicts_with = "topic")]
    all: bool,
    /// Move all replicas away from these brokers
    #[arg(long, value_name = "ID,...", value_delimiter = ',')]
    from: Vec<i32>,
    /// Spread replicas evenly over these brokers only; with --from, the brokers that those replicas
    /// move to [default: all running brokers that are not cordoned]
    #[arg(long, value_name = "ID,...", value_delimiter = ',', requires = "which")]
    to: Vec<i32>,
    /// The number of replicas of each partition [default: as many as it has]
    #[arg(
        short,
        long,
        value_name = "N",
        requires = "which",
        value_parser = clap::value_parser!(i16).range(1..)
    )]
    replication_factor: Option<i16>,
    /// Show the reassignments in progress, and how much is copied
    #[arg(long, conflicts_with_all = ["from", "to", "replication_factor", "cancel"])]
    list: bool,
    /// Cancel the reassignments in progress: partitions keep the replicas that they had
    #[arg(long, conflicts_with_all = ["from", "to", "replication_factor"])]
    cancel: bool,
    /// Wait until all replicas are copied, and show the progress; fails if nothing moves for
    /// --timeout seconds
    #[arg(short, long, conflicts_with_all = ["cancel", "dry_run"])]
    wait: bool,
    /// Only show what would be done
    #[arg(long, conflicts_with_all = ["cancel", "list"])]
    dry_run: bool,
    #[command(flatten)]
    remote: Remote,
}

const HELP: &str = "Examples:
  quipu cluster reassign --from 3                          empty broker 3
  quipu cluster reassign --from 3 --to 4                   put broker 4 in its place
  quipu cluster reassign --all --to 1,2,3,4                give the new broker 4 its share
  quipu cluster reassign -t orders --replication-factor 3  give a topic more replicas
  quipu cluster reassign -t orders -p 0 --to 2,3           name the replicas of one \
  partition, its leader first
  quipu cluster reassign --list --wait                     follow what is under way";

impl ReassignArgs {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let cluster = self.remote.reach().await?;
        let filter =
            PartitionFilter { topics: self.topic.clone(), partitions: self.partition.clone() };
        if self.cancel {
            return self.cancel(&cluster, &filter).await;
        }

        if self.list {
            let ongoing = reassignments::list(&cluster, &filter).await?;
            return match self.wait {
                true => follow::follow(&cluster, &ongoing.into_keys().collect()).await,
                false => self.show(&cluster, ongoing).await,
            };
        }

        let goal = Goal {
            filter,
            from: self.from.clone(),
            to: self.to.clone(),
            replication_factor: self.replication_factor,
        };

        let moves = reassignments::plan(&cluster, &goal).await?;
        if self.topic.is_empty() {
            note_hidden(&cluster, "topics").await;
        }

        if !self.dry_run {
            reassignments::start(&cluster, &moves).await?;
            if self.to.is_empty() && self.from.is_empty() && self.partition.is_empty() {
                release(&cluster, &moves).await;
            } else if !moves.is_empty() {
                note_pinned(&cluster).await;
            }
        }

        self.print(&moves);
        if self.wait {
            follow::complete(&cluster, &moves).await?;
        }
        Ok(())
    }

    async fn show(
        &self,
        cluster: &Connection,
        mut ongoing: BTreeMap<Partition, Reassignment>,
    ) -> Result<(), CommandError> {
        measure(cluster, &cluster.metadata(None).await?, &mut ongoing).await;
        match self.remote.format {
            Format::Json => put(progress::json(&ongoing)),
            Format::Text if ongoing.is_empty() => put("nothing is being reassigned"),
            Format::Text => put(progress::text(&ongoing).trim_end()),
        }
        Ok(())
    }

    async fn cancel(
        &self,
        cluster: &Connection,
        filter: &PartitionFilter,
    ) -> Result<(), CommandError> {
        let names = reassignments::cancel(cluster, filter).await?;
        if !names.is_empty() {
            note_pinned(cluster).await;
        }

        match self.remote.format {
            Format::Json => {
                let one = |(topic, partition): &Partition| {
                    json!({
                        "topic": topic,
                        "partition": partition,
                    })
                };
                put(json!({"cancelled": names.iter().map(one).collect::<Vec<Value>>()}));
            }
            Format::Text if names.is_empty() => put("nothing is being reassigned"),
            Format::Text => put(format!("cancelled: {}", named(&names))),
        }

        Ok(())
    }

    fn print(&self, moves: &[Move]) {
        if self.remote.format == Format::Json {
            return put(json!({"version": 1, "partitions": progress::plan_json(moves)}));
        }

        if moves.is_empty() {
            return put(
                "nothing to move: all of these partitions have their replicas there already",
            );
        }

        put(progress::plan(moves).trim_end());
        if self.dry_run {
            put("nothing was changed: this was a dry run");
        } else if !self.wait {
            put("replicas are being copied; `quipu cluster reassign --list` shows how far that is");
        }
    }
}

/// Hands topics back to the balancer, since only their replication factor was chosen. A cluster may
/// have no balancer, and then nothing is to be done.
async fn release(cluster: &Connection, moves: &[Move]) {
    let topics: BTreeSet<&String> = moves.iter().map(|planned| &planned.topic).collect();

    for topic in topics {
        let command = BalancerCommand::Release(Some(topic.clone()));
        if balancer::command(cluster, command, Mode::Apply).await.is_err() {
            return;
        }
    }
}

async fn note_pinned(cluster: &Connection) {
    if balancer::status(cluster).await.is_ok_and(|status| status.mode == BalancerMode::On) {
        tell(
            "note: from now on the balancer moves these partitions only to heal them; `quipu cluster \
             balance --release` hands them back",
        );
    }
}
