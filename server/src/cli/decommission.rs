//! `quipu cluster decommission`: cordons a broker, moves its replicas, removes its vote, and
//! unregisters it.

use clap::Args;
use quipu_admin::connection::Connection;
use quipu_admin::decommission::{self, Plan};
use quipu_admin::text::counted;
use quipu_admin::{brokers, reassignments, voters};
use serde_json::json;

use super::error::CommandError;
use super::reassign::{follow, progress};
use super::remote::{Format, Remote, put};
use super::visibility::note_hidden;
use super::warning::warn;

/// The most times that replicas are moved. Others may keep assigning some to a broker that is down.
const ROUNDS: usize = 10;

/// Flags of `quipu cluster decommission`.
#[derive(Args, Debug)]
#[command(
    after_help = "The broker may run or be gone. The command waits until all replicas are copied, \
                  and fails if nothing moves for --timeout seconds. If it is interrupted, the \
                  copying goes on; run it again to finish."
)]
pub(crate) struct DecommissionArgs {
    /// The id of the broker
    #[arg(value_name = "ID", value_parser = clap::value_parser!(i32).range(0..))]
    broker: i32,
    /// Only show what would be done
    #[arg(long)]
    dry_run: bool,
    /// Stop moving its replicas away, and lift its cordon; replicas that have moved do not return
    #[arg(long, conflicts_with = "dry_run")]
    cancel: bool,
    #[command(flatten)]
    remote: Remote,
}

impl DecommissionArgs {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let cluster = self.remote.reach().await?;
        let id = self.broker;
        if self.cancel {
            return self.cancel(&cluster).await;
        }

        let plan = decommission::plan(&cluster, id).await?;
        warn_of_risks(&cluster, &plan).await;
        if self.dry_run {
            self.show(&plan);
            return Ok(());
        }

        if plan.is_running {
            decommission::cordon(&cluster, id).await?;
            eprintln!("broker {id} is cordoned");
        }

        let emptied = self.drain(&cluster).await?;
        if emptied.other_voters.is_some() {
            voters::remove(&cluster, id).await?;
            eprintln!(
                "broker {id} has no vote any more. Remove it from --voters of the others, and \
                 restart them one at a time"
            );
        }
        if emptied.is_registered {
            brokers::remove_registration(&cluster, id).await?;
        }

        match self.remote.format {
            Format::Json => put(json!({"decommissioned": id})),
            Format::Text => put(format!("broker {id} has left the cluster, and can be stopped")),
        }
        Ok(())
    }

    /// Moves replicas until the broker has none, and returns the rest of the plan. Reassignments
    /// in progress end first: they may be somebody else's.
    async fn drain(&self, cluster: &Connection) -> Result<Plan, CommandError> {
        for _ in 0..ROUNDS {
            let under_way = decommission::under_way(cluster, self.broker).await?;
            if !under_way.is_empty() {
                follow::complete(cluster, &under_way).await?;
                continue;
            }

            let plan = decommission::plan(cluster, self.broker).await?;
            if plan.moves.is_empty() {
                return Ok(plan);
            }

            eprintln!("moving {}", counted(plan.moves.len(), "replica"));
            reassignments::start(cluster, &plan.moves).await?;
            follow::complete(cluster, &plan.moves).await?;
        }

        Err(CommandError::NeverEmpty { broker: self.broker })
    }

    async fn cancel(&self, cluster: &Connection) -> Result<(), CommandError> {
        let id = self.broker;
        let cancelled = decommission::cancel(cluster, id).await?.len();

        match self.remote.format {
            Format::Json => put(json!({"broker": id, "cancelled": cancelled})),
            Format::Text => put(format!(
                "cancelled {}; broker {id} takes new replicas again",
                counted(cancelled, "move")
            )),
        }
        Ok(())
    }

    fn show(&self, plan: &Plan) {
        let is_voter = plan.other_voters.is_some();
        if self.remote.format == Format::Json {
            let partitions = progress::plan_json(&plan.moves);
            return put(
                json!({"broker": self.broker, "voter": is_voter, "partitions": partitions}),
            );
        }

        if !plan.moves.is_empty() {
            put(progress::plan(&plan.moves).trim_end());
        }
        let vote = if is_voter { "lose its vote and " } else { "" };
        put(format!(
            "broker {} would give up {}, and then {vote}be unregistered",
            self.broker,
            counted(plan.moves.len(), "replica")
        ));
        put("nothing was changed: this was a dry run");
    }
}

async fn warn_of_risks(cluster: &Connection, plan: &Plan) {
    if let Some(left @ ..3) = plan.other_voters {
        warn(format_args!(
            "this leaves {}, so nothing can change in the cluster while one is down; `quipu \
             cluster add-voter` adds one",
            counted(left, "voter")
        ));
    }

    // Only a running broker says which topics it has.
    if !plan.is_running {
        note_hidden(cluster, "topics").await;
    }
}
