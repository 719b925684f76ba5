//! `kafka-cluster`: shows the cluster's id.

use clap::Subcommand;

use super::connection::ConnectionFlags;
use super::error::ScriptError;
use crate::error::CommandError;
use crate::remote::put;

/// Show facts about the cluster
#[derive(Debug, Subcommand)]
pub(super) enum ClusterTool {
    /// Show the cluster's id
    #[command(mut_arg("command_config", |flag| flag.alias("config")))]
    ClusterId(ConnectionFlags),
}

impl ClusterTool {
    pub(super) async fn run(self) -> Result<(), CommandError> {
        let ClusterTool::ClusterId(connection) = self;
        let id = connection.open()?.metadata(Some(&[])).await?.cluster_id;
        put(format!("Cluster ID: {}", id.ok_or(ScriptError::NoClusterId)?));
        Ok(())
    }
}
