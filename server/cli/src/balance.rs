//! `quipu cluster balance`: shows the state and the plan of the balancer, and steers it.

pub(crate) mod follow;
mod output;

use clap::{ArgGroup, Args};
use quipu_admin::balancer;
use quipu_admin::configs::Mode;
use quipu_admin::connection::Connection;
use quipu_base::balancer::command::BalancerCommand;
use quipu_base::balancer::reasons::Exclusion;
use quipu_base::config::balancer::BalancerMode;
use quipu_protocol::ids::BrokerId;

use crate::error::CommandError;
use crate::remote::{Format, Remote, put};
use crate::warning::without_effect;
use follow::Follower;

/// The moves that are listed without --dry-run.
const FIRST_MOVES: usize = 20;

/// Flags of `quipu cluster balance`.
#[derive(Args, Debug)]
#[command(
    after_help = "The controller does the work, so it goes on if this command is interrupted. \
                  --apply and --wait fail if nothing moves for --timeout seconds.",
    group = ArgGroup::new("what").args(["dry_run", "apply", "wait", "stop", "release", "include"])
)]
pub(crate) struct BalanceArgs {
    /// List the whole plan, and change nothing
    #[arg(long)]
    dry_run: bool,

    /// Carry the plans out until the cluster is even, and show the progress
    #[arg(long)]
    apply: bool,

    /// Only show the progress, until the balancer has nothing left to do
    #[arg(short, long)]
    wait: bool,

    /// End an --apply; the moves in progress are completed
    #[arg(long)]
    stop: bool,

    /// Let the balancer move partitions whose replicas an operator has chosen: those of a topic, or all
    #[arg(long, value_name = "TOPIC")]
    release: Option<Option<String>>,

    /// Let the balancer fill a broker that an operator has emptied
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(i32).range(0..))]
    include: Option<i32>,

    #[command(flatten)]
    remote: Remote,
}

impl BalanceArgs {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let cluster = self.remote.reach().await?;
        if let Some(broker) = self.include {
            expect_exclusion(&cluster, broker, Exclusion::Emptied).await?;
        }
        if let Some(command) = self.command() {
            balancer::command(&cluster, command, Mode::Apply).await?;
        }
        if self.apply || self.wait {
            follow_until_idle(&cluster).await?;
        }

        let status = balancer::fresh_status(&cluster).await?;
        if self.stop && status.mode == BalancerMode::On {
            without_effect("--stop", "quipu.balancer is on; set it to advise");
        }

        let progress = balancer::Progress::measure(&cluster, &status).await;
        let listed = if self.dry_run { usize::MAX } else { FIRST_MOVES };

        match self.remote.format {
            Format::Json => put(output::json(&status, progress)),
            Format::Text => put(output::text(&status, progress, listed).trim_end()),
        }
        Ok(())
    }

    fn command(&self) -> Option<BalancerCommand> {
        let release = self.release.clone().map(BalancerCommand::Release);
        let include = self.include.map(|id| BalancerCommand::Include(BrokerId(id)));
        let apply = self.apply.then_some(BalancerCommand::Apply);

        release.or(include).or(apply).or(self.stop.then_some(BalancerCommand::Stop))
    }
}

/// Checks that a broker is set aside for this reason, so that one command does not undo another.
pub(crate) async fn expect_exclusion(
    cluster: &Connection,
    broker: i32,
    expected: Exclusion,
) -> Result<(), CommandError> {
    let status = balancer::status(cluster).await?;
    if balancer::exclusion(&status, broker) == Some(expected) {
        return Ok(());
    }

    let known = status.brokers.into_iter().find(|it| it.id.0 == broker);
    Err(CommandError::NotSetAside {
        broker,
        expected: match expected {
            Exclusion::Draining => "being decommissioned",
            Exclusion::Maintenance => "in maintenance",
            Exclusion::Emptied => "emptied by an operator",
        },
        state: known.map_or("not in this cluster".into(), |it| it.state),
    })
}

async fn follow_until_idle(cluster: &Connection) -> Result<(), CommandError> {
    let mut follower = Follower::new();

    loop {
        let status = balancer::fresh_status(cluster).await?;
        let has_plans = status.remaining.moves > 0
            || status.waits_for.is_some()
            || balancer::with_failing_disk(&status).is_some();
        let goes_on = status.is_applying || status.mode == BalancerMode::On && has_plans;
        if !goes_on && !balancer::is_moving(&status) {
            return Ok(());
        }

        follower.show_and_pause(cluster, &status).await?;
    }
}
