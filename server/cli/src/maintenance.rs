//! `quipu cluster maintenance`: lets others lead a broker's partitions, and says when it is safe to
//! stop the broker.

use std::time::Instant;

use clap::Args;
use quipu_admin::configs::Mode;
use quipu_admin::connection::Connection;
use quipu_admin::elections::{self, ElectionType};
use quipu_admin::{balancer, maintenance};
use quipu_base::balancer::command::BalancerCommand;
use quipu_base::balancer::reasons::Exclusion;
use quipu_base::text::counted;
use quipu_client::maintenance::Hindrance;
use quipu_client::maintenance::replicas_behind;
use quipu_protocol::ids::BrokerId;
use serde_json::json;

use crate::balance::expect_exclusion;
use crate::error::CommandError;
use crate::remote::{Format, Remote, put};
use crate::visibility::note_hidden;

/// Flags of `quipu cluster maintenance`.
#[derive(Args, Debug)]
#[command(
    after_help = "The exit code is 0 once the broker is safe to stop. It stays in maintenance until \
                  --end, also across restarts, and its replicas wait for it however long it is away."
)]
pub(crate) struct MaintenanceArgs {
    /// The id of the broker
    #[arg(value_name = "ID", value_parser = clap::value_parser!(i32).range(0..))]
    broker: i32,

    /// End the maintenance: wait until its replicas are in sync, and give it its partitions back
    #[arg(long)]
    end: bool,

    #[command(flatten)]
    remote: Remote,
}

impl MaintenanceArgs {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let cluster = self.remote.reach().await?;
        let broker = self.broker;

        let text = if self.end {
            end(&cluster, broker).await?;
            format!("broker {broker} is in sync, and leads its partitions again")
        } else {
            begin(&cluster, broker).await?;
            format!("broker {broker} is in maintenance, and safe to stop")
        };

        match self.remote.format {
            Format::Json => put(json!({"broker": broker, "maintenance": !self.end, "text": text})),
            Format::Text => put(text),
        }
        Ok(())
    }
}

async fn begin(cluster: &Connection, broker: i32) -> Result<(), CommandError> {
    balancer::command(cluster, BalancerCommand::Maintain(BrokerId(broker)), Mode::Apply).await?;
    note_hidden(cluster, "topics").await;
    let begun = Instant::now();

    while let Some(why) = maintenance::hindrance(cluster, broker).await? {
        if matches!(why, Hindrance::OnlyReplica(_)) || begun.elapsed() > cluster.timeout {
            return Err(CommandError::UnsafeToStop { broker, why });
        }

        tokio::time::sleep(balancer::PAUSE).await;
    }
    Ok(())
}

async fn end(cluster: &Connection, broker: i32) -> Result<(), CommandError> {
    expect_exclusion(cluster, broker, Exclusion::Maintenance).await?;
    let begun = Instant::now();

    while let behind @ 1.. = replicas_behind(&cluster.metadata(None).await?, broker) {
        if begun.elapsed() > cluster.timeout {
            return Err(CommandError::StillBehind { broker, replicas: counted(behind, "replica") });
        }
        tokio::time::sleep(balancer::PAUSE).await;
    }

    balancer::command(cluster, BalancerCommand::Include(BrokerId(broker)), Mode::Apply).await?;

    // Partitions whose preferred leader is another broker that is away stay as they are.
    let _others = elections::elect(cluster, ElectionType::Preferred, None, &[]).await?;
    Ok(())
}
