//! `quipu cluster reassign`: moves replicas of partitions, shows the progress, and cancels it.

mod follow;
mod log_dirs;
mod plan_file;
mod progress;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use clap::{ArgGroup, Args};
use quipu_admin::balancer;
use quipu_admin::configs::Mode;
use quipu_admin::connection::Connection;
use quipu_admin::error::AdminError;
use quipu_admin::reassignments::log_dirs::{BrokerDirs, DirMove};
use quipu_admin::reassignments::placement::Move;
use quipu_admin::reassignments::progress::{Partition, Reassignment, measure};
use quipu_admin::reassignments::{self, Goal, PartitionFilter, assignments};
use quipu_base::balancer::command::BalancerCommand;
use quipu_base::config::balancer::BalancerMode;
use quipu_base::text::named;
use serde_json::json;

use crate::error::CommandError;
use crate::remote::{Format, Remote, partitions_json, put};
use crate::visibility::note_hidden;
use crate::warning::tell;

/// Flags of `quipu cluster reassign`.
#[derive(Args, Debug)]
#[command(after_help = HELP)]
#[command(
    group = ArgGroup::new("what")
        .args(["from", "to", "replication_factor", "list", "cancel", "plan", "to_dir"])
        .required(true)
        .multiple(true)
)]
#[command(group = ArgGroup::new("which").args(["topic", "from", "all", "from_dir"]).multiple(true))]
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
    /// Carry out a plan in the JSON of kafka-reassign-partitions; - is standard input
    #[arg(
        long,
        visible_alias = "reassignment-json-file",
        value_name = "FILE",
        conflicts_with_all = ["which", "to", "replication_factor", "list", "cancel", "broker"]
    )]
    plan: Option<PathBuf>,
    /// Move replicas between the log directories of this broker; also for --list and --cancel
    #[arg(long, value_name = "ID", conflicts_with_all = ["from", "to", "replication_factor"])]
    broker: Option<i32>,
    /// Only the replicas in this log directory
    #[arg(long, value_name = "DIR", requires = "to_dir", conflicts_with_all = ["list", "cancel"])]
    from_dir: Option<String>,
    /// The log directory that the replicas move to
    #[arg(
        long,
        value_name = "DIR",
        requires_all = ["broker", "which"],
        conflicts_with_all = ["from", "to", "replication_factor", "list", "cancel"]
    )]
    to_dir: Option<String>,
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
  quipu cluster reassign --plan plan.json                  carry out a plan from a file
  quipu cluster reassign --broker 1 -t orders --to-dir /d2 move replicas to another disk
  quipu cluster reassign --list --wait                     follow what is under way";

impl ReassignArgs {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let cluster = self.remote.reach().await?;
        let filter =
            PartitionFilter { topics: self.topic.clone(), partitions: self.partition.clone() };
        if let Some(path) = &self.plan {
            let (moves, dir_moves) = assignments::plan(&cluster, &plan_file::read(path)?).await?;
            return self.carry_out(&cluster, &moves, &dir_moves).await;
        }

        if let Some(broker) = self.broker {
            let dirs = BrokerDirs::of(&cluster, broker).await?.only(&cluster, &filter).await?;
            return self.within_broker(&cluster, &dirs).await;
        }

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

        self.carry_out(&cluster, &moves, &[]).await
    }

    async fn carry_out(
        &self,
        cluster: &Connection,
        moves: &[Move],
        dir_moves: &[DirMove],
    ) -> Result<(), CommandError> {
        let names_brokers = self.plan.is_some()
            || !(self.to.is_empty() && self.from.is_empty() && self.partition.is_empty());

        if !self.dry_run {
            reassignments::start(cluster, moves).await?;
            if !names_brokers {
                release(cluster, moves).await;
            } else if !moves.is_empty() {
                note_pinned(cluster).await;
            }
            reassignments::log_dirs::start(cluster, dir_moves).await?;
        }

        self.print(moves, dir_moves);
        if self.wait && self.broker.is_none() {
            follow::complete(cluster, moves).await?;
        }
        if self.wait && !dir_moves.is_empty() {
            log_dirs::complete(cluster, dir_moves).await?;
        }
        Ok(())
    }

    async fn within_broker(
        &self,
        cluster: &Connection,
        dirs: &BrokerDirs,
    ) -> Result<(), CommandError> {
        if let Some(to) = &self.to_dir {
            let moves = dirs.plan(self.from_dir.as_deref(), to).map_err(AdminError::from)?;
            return self.carry_out(cluster, &[], &moves).await;
        }

        let back = dirs.cancellations();
        if self.wait {
            let onwards = back
                .into_iter()
                .map(|it| DirMove { to: it.from.clone().unwrap_or_default(), ..it });
            return log_dirs::complete(cluster, &onwards.collect::<Vec<_>>()).await;
        }

        if self.cancel {
            reassignments::log_dirs::start(cluster, &back).await?;
            self.print_cancelled(&back.into_iter().map(|it| it.partition).collect::<Vec<_>>());
        } else if self.remote.format == Format::Json {
            put(log_dirs::list_json(dirs));
        } else {
            put(log_dirs::list_text(dirs).trim_end());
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

        self.print_cancelled(&names);
        Ok(())
    }

    fn print_cancelled(&self, names: &[Partition]) {
        match self.remote.format {
            Format::Json => put(json!({"cancelled": partitions_json(names)})),
            Format::Text if names.is_empty() => put("nothing is being reassigned"),
            Format::Text => put(format!("cancelled: {}", named(names))),
        }
    }

    fn print(&self, moves: &[Move], dir_moves: &[DirMove]) {
        if self.remote.format == Format::Json {
            let mut plan = json!({"version": 1, "partitions": progress::plan_json(moves)});
            if !dir_moves.is_empty() {
                plan["directories"] = log_dirs::plan_json(dir_moves);
            }
            return put(plan);
        }

        if moves.is_empty() && dir_moves.is_empty() {
            return put(match self.broker {
                Some(_) => {
                    "nothing to move: the broker has none of these replicas in another directory"
                }
                None => {
                    "nothing to move: all of these partitions have their replicas there already"
                }
            });
        }

        if !moves.is_empty() {
            put(progress::plan(moves).trim_end());
        }
        if !dir_moves.is_empty() {
            put(log_dirs::plan_text(dir_moves).trim_end());
        }

        let only_broker = dir_moves.first().filter(|_| moves.is_empty());
        let broker = only_broker.map_or(String::new(), |it| format!(" --broker {}", it.broker));
        if self.dry_run {
            put("nothing was changed: this was a dry run");
        } else if !self.wait {
            put(format!(
                "replicas are being copied; `quipu cluster reassign --list{broker}` shows how far that is"
            ));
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
