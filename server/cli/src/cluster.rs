//! `quipu cluster`: shows the cluster and its problems, and changes the voters of its metadata
//! quorum and its replicas.

use std::process::ExitCode;

use clap::Subcommand;
use quipu_admin::cluster_view::ClusterView;
use quipu_admin::health::examine;
use quipu_base::health::observations::{BrokerView, QuorumView};
use quipu_protocol::ids::TopicId;
use quipu_protocol::wire::messages::describe_quorum::ReplicaState;
use serde_json::{Value, json};

use crate::balance::BalanceArgs;
use crate::decommission::DecommissionArgs;
use crate::elect::ElectArgs;
use crate::error::CommandError;
use crate::maintenance::MaintenanceArgs;
use crate::reassign::ReassignArgs;
use crate::remote::{Format, Remote, put};
use crate::table::{or_dash, table};
use crate::unregister::{UnregisterArgs, unregister};
use crate::voters::{self, VoterArgs};
use crate::{acknowledge_losses, health_output};

/// The exit code of `quipu cluster health` if there are problems. It is 1 if the cluster cannot be
/// reached, as for all commands, and 2 for wrong flags.
const UNHEALTHY: u8 = 3;

/// The subcommands of `quipu cluster`.
#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show the brokers, the active controller and the metadata quorum
    Info(Remote),
    /// Find problems with partitions, brokers and voters of the metadata quorum
    #[command(
        after_help = "Exit codes: 0 all is well (notes do not count), 3 something is not, 1 the \
                      cluster could not be asked or this user may not make every check, 2 wrong \
                      flags."
    )]
    Health(Remote),
    /// Print the losses of records that health reports, and end their reports; deletes no file
    AcknowledgeLosses(Remote),
    /// Give a broker a vote in the metadata quorum
    AddVoter(VoterArgs),
    /// Remove a broker's vote in the metadata quorum, for example before the broker leaves for good
    RemoveVoter(VoterArgs),
    /// Move replicas of partitions to other brokers, show the progress, or cancel it
    Reassign(ReassignArgs),
    /// Put preferred leaders back, or let a replica lead that may lack records
    Elect(ElectArgs),
    /// Show what the balancer does and plans, or carry its plan out
    Balance(BalanceArgs),
    /// Let others lead a broker's partitions, and say when it is safe to stop
    Maintenance(MaintenanceArgs),
    /// Take brokers out of the cluster: move their replicas, remove their votes, and unregister them
    Decommission(DecommissionArgs),
    /// Unregister a broker that is gone for good
    Unregister(UnregisterArgs),
}

impl ClusterCommand {
    pub(crate) async fn run(self) -> Result<ExitCode, CommandError> {
        match self {
            ClusterCommand::Info(remote) => info(remote).await?,
            ClusterCommand::Health(remote) => return health(remote).await,
            ClusterCommand::AcknowledgeLosses(remote) => {
                return acknowledge_losses::run(remote).await;
            }
            ClusterCommand::AddVoter(args) => voters::add(args).await?,
            ClusterCommand::RemoveVoter(args) => voters::remove(args).await?,
            ClusterCommand::Reassign(args) => args.run().await?,
            ClusterCommand::Elect(args) => args.run().await?,
            ClusterCommand::Balance(args) => args.run().await?,
            ClusterCommand::Maintenance(args) => args.run().await?,
            ClusterCommand::Decommission(args) => args.run().await?,
            ClusterCommand::Unregister(args) => unregister(args).await?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

async fn info(remote: Remote) -> Result<(), CommandError> {
    let cluster = remote.reach().await?;

    let metadata = cluster.metadata(Some(&[])).await?;
    let view = ClusterView::describe(&cluster, &metadata).await;
    match remote.format {
        Format::Json => put(cluster_json(&view)),
        Format::Text => put(cluster_text(&view).trim_end()),
    }
    Ok(())
}

async fn health(remote: Remote) -> Result<ExitCode, CommandError> {
    let health = examine(&remote.reach().await?, &remote.bootstrap).await?;
    match remote.format {
        Format::Json => put(health_output::json(&health)),
        Format::Text => health_output::text(&health).into_iter().for_each(put),
    }

    if !health.is_well() {
        return Ok(ExitCode::from(UNHEALTHY));
    }
    Ok(if health.is_denied { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn cluster_text(view: &ClusterView) -> String {
    let id = view.cluster_id.as_deref().unwrap_or("unknown");
    let active = view.active_controller.map_or("unknown".to_string(), |id| id.to_string());
    let quorum = match &view.quorum {
        Ok(quorum) => format!(
            "leader {} in epoch {}, high watermark {}",
            quorum.state.leader_id, quorum.state.leader_epoch, quorum.state.high_watermark
        ),
        Err(none) => format!("not known: {none}"),
    };

    let mut out = format!(
        "cluster id         {id}\nactive controller  {active}\nmetadata quorum    {quorum}\n\n"
    );
    let row = |b: &BrokerView| {
        let state = match (b.fenced, view.silent.contains_key(&b.id)) {
            (false, false) => "active",
            (true, false) => "running, but fenced",
            (true, true) => "down (fenced)",
            (false, true) => "does not answer",
        };
        let rack = b.rack.clone().unwrap_or_else(|| "-".into());
        vec![b.id.to_string(), b.address(), rack, state.into()]
    };

    out += &table(&["BROKER", "ADDRESS", "RACK", "STATE"], view.brokers.iter().map(row));
    if let Ok(quorum) = &view.quorum {
        let head = ["NODE", "ROLE", "END", "LAG", "LAST FETCH", "CAUGHT UP", "DIRECTORY"];
        let rows = quorum.replicas().map(|(role, replica)| quorum_row(quorum, role, replica));
        out += "\n";
        out += &table(&head, rows);
    }

    out
}

fn quorum_row(quorum: &QuorumView, role: &str, replica: &ReplicaState) -> Vec<String> {
    let ago = |at: i64| match quorum.age_ms(at) {
        Some(ms) => format!("{:.1} s ago", ms as f64 / 1000.0),
        None if replica.log_end_offset < 0 => "never".into(),
        None => "-".into(),
    };

    let (fetched, caught_up) = match role {
        "leader" => ("-".to_string(), "-".to_string()),
        _ => (ago(replica.last_fetch_timestamp), ago(replica.last_caught_up_timestamp)),
    };
    let end = Some(replica.log_end_offset).filter(|end| *end >= 0);
    let directory = or_dash(directory(replica));
    let node = replica.replica_id.to_string();
    let lag = or_dash(quorum.lag(replica));

    vec![node, role.into(), or_dash(end), lag, fetched, caught_up, directory]
}

/// Formats a directory id as Kafka's tools do. Returns `None` for an id of zeros.
fn directory(replica: &ReplicaState) -> Option<String> {
    let id = TopicId(replica.replica_directory_id);
    (!id.is_zero()).then(|| id.to_string())
}

fn cluster_json(view: &ClusterView) -> Value {
    let broker = |b: &BrokerView| {
        json!({
            "broker": b.id,
            "host": b.host,
            "port": b.port,
            "rack": b.rack,
            "fenced": b.fenced,
            "answers": !view.silent.contains_key(&b.id),
        })
    };

    let quorum = view.quorum.as_ref().ok().map(quorum_json);
    json!({
        "cluster_id": view.cluster_id,
        "active_controller": view.active_controller,
        "brokers": view.brokers.iter().map(broker).collect::<Vec<_>>(),
        "quorum": quorum,
        "quorum_error": view.quorum.as_ref().err().map(ToString::to_string),
    })
}

fn quorum_json(quorum: &QuorumView) -> Value {
    let known = |n: i64| Some(n).filter(|n| *n >= 0);
    let replica = |(role, r): (&str, &ReplicaState)| {
        json!({
            "node": r.replica_id,
            "role": role,
            "directory_id": directory(r),
            "end_offset": known(r.log_end_offset),
            "lag": quorum.lag(r),
            "last_fetch_timestamp": known(r.last_fetch_timestamp),
            "last_caught_up_timestamp": known(r.last_caught_up_timestamp),
            "listeners": quorum.listeners.get(&r.replica_id).cloned().unwrap_or_default(),
        })
    };

    json!({
        "leader": quorum.state.leader_id,
        "leader_epoch": quorum.state.leader_epoch,
        "high_watermark": quorum.state.high_watermark,
        "replicas": quorum.replicas().map(replica).collect::<Vec<_>>(),
    })
}
