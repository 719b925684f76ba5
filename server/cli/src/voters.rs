//! `quipu cluster add-voter` and `remove-voter`: change the voters of the metadata quorum.

use clap::Args;
use quipu_admin::voters;
use serde_json::json;

use crate::error::CommandError;
use crate::remote::{Format, Remote, put};

/// Flags of `quipu cluster add-voter` and `remove-voter`.
#[derive(Args, Debug)]
pub(crate) struct VoterArgs {
    /// The id of the broker
    #[arg(value_name = "ID")]
    broker: i32,
    #[command(flatten)]
    remote: Remote,
}

/// Gives a broker a vote.
pub(crate) async fn add(args: VoterArgs) -> Result<(), CommandError> {
    let id = args.broker;
    voters::add(&args.remote.reach().await?, id).await?;

    match args.remote.format {
        Format::Json => put(json!({"broker": id, "voter": true})),
        Format::Text => put(format!("broker {id} votes in the metadata quorum")),
    }
    Ok(())
}

/// Removes a broker's vote.
pub(crate) async fn remove(args: VoterArgs) -> Result<(), CommandError> {
    let id = args.broker;
    voters::remove(&args.remote.reach().await?, id).await?;

    match args.remote.format {
        Format::Json => put(json!({"broker": id, "voter": false})),
        Format::Text => put(format!("broker {id} has no vote any more")),
    }
    Ok(())
}
