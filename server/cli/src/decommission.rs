//! `quipu cluster decommission`: has the replicas of brokers moved, removes their votes, and
//! unregisters them.

use clap::Args;
use quipu_admin::configs::Mode;
use quipu_admin::connection::Connection;
use quipu_admin::decommission::{self, Plan};
use quipu_admin::{balancer, voters};
use quipu_base::balancer::command::BalancerCommand;
use quipu_base::balancer::decommission::{Cancelled, Step, are_empty};
use quipu_base::balancer::reasons::Exclusion;
use quipu_base::text::{counted, list};
use quipu_protocol::ids::BrokerId;
use serde_json::json;

use crate::balance::expect_exclusion;
use crate::balance::follow::Follower;
use crate::error::CommandError;
use crate::remote::{Format, Remote, put};
use crate::warning::{tell, warn};

/// Flags of `quipu cluster decommission`.
#[derive(Args, Debug)]
#[command(
    after_help = "A broker may run or be gone. The command waits until all replicas are copied, \
                  and fails if nothing moves for --timeout seconds. If it is interrupted, the \
                  copying goes on; run it again to finish."
)]
pub(crate) struct DecommissionArgs {
    /// The ids of the brokers; name all that leave at once, so that nothing is copied twice
    #[arg(value_name = "ID", required = true, value_delimiter = ',')]
    #[arg(value_parser = clap::value_parser!(i32).range(0..))]
    brokers: Vec<i32>,

    /// Only show what would be done
    #[arg(long)]
    dry_run: bool,

    /// Stop moving their replicas away, and let them get new ones
    #[arg(long, conflicts_with = "dry_run")]
    cancel: bool,

    #[command(flatten)]
    remote: Remote,
}

impl DecommissionArgs {
    pub(crate) async fn run(mut self) -> Result<(), CommandError> {
        self.brokers.sort_unstable();
        self.brokers.dedup();
        let cluster = self.remote.reach().await?;
        if self.cancel {
            return self.cancel(&cluster).await;
        }

        let plan = decommission::plan(&cluster, &self.brokers).await?;
        if !plan.voters.removed.is_empty() && plan.voters.voters_left < 3 {
            warn(format_args!(
                "this leaves {}, so nothing can change in the cluster while one is down; `quipu \
                 cluster add-voter` adds one",
                counted(plan.voters.voters_left, "voter")
            ));
        }
        if self.dry_run {
            self.show(&plan);
            return Ok(());
        }

        decommission::drain(&cluster, &self.brokers, Mode::Apply).await?;
        tell(format_args!(
            "moving {} away from {}",
            counted(plan.replicas, "replica"),
            self.named()
        ));
        self.wait_until_empty(&cluster).await?;
        self.remove(&cluster).await?;

        match self.remote.format {
            Format::Json => put(json!({"decommissioned": self.brokers})),
            Format::Text => put(format!("{} left the cluster, and can be stopped", self.named())),
        }
        Ok(())
    }

    async fn wait_until_empty(&self, cluster: &Connection) -> Result<(), CommandError> {
        let mut follower = Follower::new();

        loop {
            let status = balancer::fresh_status(cluster).await?;
            let is_done = are_empty(&status, &self.brokers)
                .map_err(|Cancelled(broker)| CommandError::DecommissionCancelled { broker })?;
            if is_done {
                return Ok(());
            }
            follower.show_and_pause(cluster, &status).await?;
        }
    }

    async fn remove(&self, cluster: &Connection) -> Result<(), CommandError> {
        let plan = decommission::plan(cluster, &self.brokers).await?;

        for step in plan.voters.steps(&self.brokers) {
            match step {
                Step::AddVoter(id) => {
                    voters::add(cluster, id).await?;
                    tell(format_args!("broker {id} has a vote now"));
                }
                Step::RemoveVoter(id) => {
                    voters::remove(cluster, id).await?;
                    tell(format_args!("broker {id} has no vote any more"));
                }
                Step::Unregister(id) => {
                    decommission::unregister(cluster, &self.brokers, id).await?;
                }
            }
        }
        Ok(())
    }

    async fn cancel(&self, cluster: &Connection) -> Result<(), CommandError> {
        for id in &self.brokers {
            expect_exclusion(cluster, *id, Exclusion::Draining).await?;
        }
        for id in &self.brokers {
            balancer::command(cluster, BalancerCommand::Include(BrokerId(*id)), Mode::Apply)
                .await?;
        }

        match self.remote.format {
            Format::Json => put(json!({"cancelled": self.brokers})),
            Format::Text => put(format!("cancelled: {} may get replicas again", self.named())),
        }
        Ok(())
    }

    fn show(&self, plan: &Plan) {
        if self.remote.format == Format::Json {
            return put(json!({
                "brokers": self.brokers,
                "replicas": plan.replicas,
                "voters": plan.voters.removed,
                "new_voters": plan.voters.added,
            }));
        }

        let replicas = counted(plan.replicas, "replica");
        put(format!("{} would give up {replicas}, and be unregistered", self.named()));
        plan.voters.added.iter().for_each(|id| put(format!("broker {id} would get a vote")));
        plan.voters.removed.iter().for_each(|id| put(format!("broker {id} would lose its vote")));
        put("nothing was changed: this was a dry run");
    }

    fn named(&self) -> String {
        let noun = if self.brokers.len() == 1 { "broker" } else { "brokers" };
        format!("{noun} {}", list(&self.brokers))
    }
}
