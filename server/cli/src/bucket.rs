//! `quipu bucket`: who owns the remote storage, and what stays there.

use std::time::Instant;

use clap::Subcommand;
use quipu_admin::bucket::Ownership;
use quipu_admin::connection::Connection;
use quipu_admin::{balancer, bucket};
use quipu_base::config::remote::{GIVE_UP, TAKE_OVER, TAKING_OVER};
use serde_json::json;

use crate::error::CommandError;
use crate::remote::{Format, Remote, put};

/// The commands for the remote storage.
#[derive(Debug, Subcommand)]
pub(crate) enum BucketCommand {
    /// Make this cluster the owner of its remote storage, once the former owner shows no sign of life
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
            wait_until_owned(&cluster, remote.has_own_timeout).await?;
        }

        match remote.format {
            Format::Json => put(json!({"command": command, "text": text})),
            Format::Text => put(text),
        }
        Ok(())
    }
}

/// The wait for the owner's sign of life counts against the timeout only if the user has chosen that.
async fn wait_until_owned(cluster: &Connection, has_own_timeout: bool) -> Result<(), CommandError> {
    let mut since = Instant::now();
    let mut has_waited = false;

    loop {
        let why = match bucket::ownership(cluster).await? {
            Ownership::Owner => return Ok(()),
            Ownership::Reader(_) if has_waited => return Err(CommandError::OwnerIsAlive),
            Ownership::Waiting => {
                if !std::mem::replace(&mut has_waited, true) {
                    eprintln!("{TAKING_OVER}");
                }
                if !has_own_timeout {
                    since = Instant::now();
                }
                TAKING_OVER.to_owned()
            }
            Ownership::Reader(why) | Ownership::Hindered(why) => why,
        };

        if since.elapsed() > cluster.timeout {
            return Err(CommandError::NotTakenOver(why));
        }
        tokio::time::sleep(balancer::PAUSE).await;
    }
}
