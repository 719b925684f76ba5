//! `kafka-metadata-quorum describe`: shows the leader and the replicas of the metadata log.

use clap::{Args, Subcommand};
use quipu_admin::cluster_view::ClusterView;
use quipu_base::health::observations::QuorumView;
use quipu_protocol::ids::base64;
use quipu_protocol::wire::messages::describe_quorum::ReplicaState;

use super::connection::ConnectionFlags;
use super::error::ScriptError;
use crate::error::CommandError;
use crate::remote::put;
use crate::table::{Width, padded};

/// Show the metadata quorum
#[derive(Args, Debug)]
pub(super) struct MetadataQuorum {
    #[command(flatten)]
    connection: ConnectionFlags,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show the metadata quorum
    Describe {
        /// Show a summary
        #[arg(long, required_unless_present = "replication", conflicts_with = "replication")]
        status: bool,
        /// Show each replica
        #[arg(long)]
        replication: bool,
        /// Show ages instead of timestamps
        #[arg(long, conflicts_with = "status")]
        human_readable: bool,
    },
}

impl MetadataQuorum {
    pub(super) async fn run(self) -> Result<(), CommandError> {
        let cluster = self.connection.open()?;
        let view = ClusterView::describe(&cluster, &cluster.metadata(Some(&[])).await?).await;
        let quorum = view.quorum?;
        let leader =
            quorum.state.current_voters.iter().find(|v| v.replica_id == quorum.state.leader_id);
        let leader = leader.ok_or(ScriptError::NoQuorumLeader)?;

        match self.action {
            Action::Describe { status: true, .. } => {
                show_status(view.cluster_id.unwrap_or_default(), &quorum, leader)
            }
            Action::Describe { human_readable, .. } => {
                show_replication(&quorum, leader, human_readable)
            }
        }

        Ok(())
    }
}

fn show_status(cluster_id: String, quorum: &QuorumView, leader: &ReplicaState) {
    let state = &quorum.state;
    let slowest = state.current_voters.iter().min_by_key(|v| v.log_end_offset).unwrap_or(leader);
    let lag_ms = match (leader.last_caught_up_timestamp, slowest.last_caught_up_timestamp) {
        _ if slowest.replica_id == leader.replica_id => 0,
        (now @ 0.., then @ 0..) => now - then,
        _ => -1,
    };

    for (name, value) in [
        ("ClusterId:", cluster_id),
        ("LeaderId:", state.leader_id.to_string()),
        ("LeaderEpoch:", state.leader_epoch.to_string()),
        ("HighWatermark:", state.high_watermark.to_string()),
        ("MaxFollowerLag:", (leader.log_end_offset - slowest.log_end_offset).to_string()),
        ("MaxFollowerLagTimeMs:", lag_ms.to_string()),
        ("CurrentVoters:", nodes(quorum, &state.current_voters)),
        ("CurrentObservers:", nodes(quorum, &state.observers)),
    ] {
        put(format!("{name:24}{value}"));
    }
}

fn nodes(quorum: &QuorumView, replicas: &[ReplicaState]) -> String {
    let node = |replica: &ReplicaState| {
        let mut fields = format!("\"id\": {}", replica.replica_id);
        if replica.replica_directory_id != [0; 16] {
            fields += &format!(
                ", \"directoryId\": \"{}\"",
                base64::encode16(&replica.replica_directory_id)
            );
        }

        if let Some(listeners) =
            quorum.listeners.get(&replica.replica_id).filter(|all| !all.is_empty())
        {
            fields += &format!(", \"endpoints\": [\"{}\"]", listeners.join("\", \""));
        }

        format!("{{{fields}}}")
    };

    format!("[{}]", replicas.iter().map(node).collect::<Vec<_>>().join(", "))
}

fn show_replication(quorum: &QuorumView, leader: &ReplicaState, human_readable: bool) {
    let time = |timestamp: i64| match quorum.age_ms(timestamp) {
        Some(age) if human_readable => format!("{age} ms ago"),
        _ => timestamp.to_string(),
    };
    let row = |(role, replica): (&str, &ReplicaState)| {
        vec![
            replica.replica_id.to_string(),
            base64::encode16(&replica.replica_directory_id),
            replica.log_end_offset.to_string(),
            (leader.log_end_offset - replica.log_end_offset).to_string(),
            time(replica.last_fetch_timestamp),
            time(replica.last_caught_up_timestamp),
            role[..1].to_uppercase() + &role[1..],
        ]
    };

    let mut replicas: Vec<_> = quorum.replicas().collect();
    replicas.sort_by_key(|(_, replica)| replica.replica_id != leader.replica_id);
    let rows: Vec<_> = replicas.into_iter().map(row).collect();
    let head = [
        "NodeId",
        "DirectoryId",
        "LogEndOffset",
        "Lag",
        "LastFetchTimestamp",
        "LastCaughtUpTimestamp",
        "Status",
    ];

    for line in padded(&head.map(|name| (name, Width::AtLeast(0))), &rows, "\t") {
        put(line + "\t");
    }
}
