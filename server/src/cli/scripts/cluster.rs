//! `kafka-cluster`: shows the cluster's id.

use clap::Subcommand;

use super::connection::Connection;
use crate::cli::remote::{Failed, put};

/// Show facts about the cluster
#[derive(Debug, Subcommand)]
pub(super) enum ClusterTool {
    /// Show the cluster's id
    #[command(mut_arg("command_config", |flag| flag.alias("config")))]
    ClusterId(Connection),
}

impl ClusterTool {
    pub(super) async fn run(self) -> Result<(), Failed> {
        let ClusterTool::ClusterId(connection) = self;
        let id = connection.open()?.metadata(Some(&[])).await?.cluster_id;
        put(format!(
            "Cluster ID: {}",
            id.ok_or_else(|| Failed::one("the broker reports no cluster id"))?
        ));
        Ok(())
    }
}
