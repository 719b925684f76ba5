//! `quipu bucket`: who owns the remote storage, and what stays there.

use std::time::Instant;

use clap::Subcommand;
use quipu_admin::connection::Connection;
use quipu_admin::{balancer, bucket};
use quipu_base::config::remote::{GIVE_UP, TAKE_OVER};
use serde_json::json;

use crate::error::CommandError;
use crate::remote::{Format, Remote, put};

/// The commands for the remote storage.
#[derive(Debug, Subcommand)]
pub(crate) enum BucketCommand {
    /// Make this cluster the owner of its remote storage; any other cluster can no longer write there
    TakeOver(Remote),
    /// Let the cluster delete the objects that take-overs have left out, after the delete delay
    GiveUp(Remote),
}

impl BucketCommand {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let (remote, command, text) = match self {
            BucketCommand::TakeOver(remote) => (
                remote,
                TAKE_OVER,
                "this cluster owns its remote storage now. What it lacks of the objects there stays \
                 until `quipu bucket give-up`",
            ),
            BucketCommand::GiveUp(remote) => (
                remote,
                GIVE_UP,
                "what take-overs have left out goes after quipu.remote.delete.delay.ms",
            ),
        };

        let cluster = remote.reach().await?;
        if !bucket::command(&cluster, command).await? {
            return Err(CommandError::NoBucketCommands);
        }
        if command == TAKE_OVER {
            wait_until_owned(&cluster).await?;
        }

        match remote.format {
            Format::Json => put(json!({"command": command, "text": text})),
            Format::Text => put(text),
        }
        Ok(())
    }
}

async fn wait_until_owned(cluster: &Connection) -> Result<(), CommandError> {
    let begun = Instant::now();

    while let Some(why) = bucket::hindrance(cluster).await? {
        if begun.elapsed() > cluster.timeout {
            return Err(CommandError::NotTakenOver(why));
        }
        tokio::time::sleep(balancer::PAUSE).await;
    }
    Ok(())
}
