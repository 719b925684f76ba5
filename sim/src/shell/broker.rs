//! The process of a broker: a complete node over a simulated disk, like the one that `quipu serve`
//! runs over a real disk.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use quipu_base::config::{BrokerConfig, Durability};
use quipu_base::sasl::Session;
use quipu_membership::StartOptions;
use quipu_net::{Limits, ListenerOptions, Node, NodeOptions, RemoteStorage};
use quipu_storage::log_dirs::LogDirs;
use quipu_storage::ops::Recovered;
use quipu_storage::placement::LogDirState;
use quipu_storage::{FreshIdentity, StoreOptions};
use quipu_transport::security::Security;
use tokio::time::sleep;

use super::bucket::NodeBucket;
use super::stage::{PORT, SASL_PORT, Stage, host, wall};
use crate::accounts::SimRealm;
use crate::disk::SimDisk;
use crate::log_dirs;
use crate::plan::{ServerPlan, settings};

/// The port that other brokers connect to.
const PEER_PORT: u16 = 9192;

/// The interval at which the status of a broker is read.
const LOOK: Duration = Duration::from_millis(200);

/// Runs a node until it ends, and then notifies the task that restarts it.
pub(super) async fn serve(stage: Arc<Stage>, id: usize) {
    let machine = &stage.machines[id];
    let ended = live(&stage, id).await;
    let why = ended.as_ref().unwrap_or_else(|why| why);
    machine.is_up.store(false, Relaxed);
    stage.say(|| format!("broker {} has stopped: {why}", id + 1));
    let planned = machine.crash.lock().expect("nobody panics under this lock").take();
    let is_disk_well = machine.disk.room().is_none() && machine.disk.troubled_volume().is_none();
    if ended.is_err() && planned.is_none() && is_disk_well {
        stage.wrong(
            "L",
            "a broker whose disk is well goes on",
            format!("broker {} has stopped: {why}", id + 1),
        );
    }
    let (power, down_ms) = planned.unwrap_or((is_synced(&stage.plan.servers[id]), 500));
    machine.end(power, down_ms);
}

/// Returns whether a broker syncs records to disk before it acknowledges them. Only such a broker
/// may lose power.
fn is_synced(server: &ServerPlan) -> bool {
    BrokerConfig::new(settings(&server.configs)).durability == Durability::Synced
}

/// Starts a node over the contents of its disks. Also returns whether a troubled disk has kept its log
/// directory from being opened.
async fn start(stage: &Arc<Stage>, id: usize) -> Result<(Node, bool), String> {
    let config = BrokerConfig::new(settings(&stage.plan.servers[id].configs));
    let (dirs, found) = open(stage, id, &config)?;

    let troubled = stage.machines[id].disk.troubled_volume().map(log_dirs::path);
    let lacks_troubled_dir = found.log_dirs.iter().flat_map(|it| &it.dirs).any(|dir| {
        matches!(dir.state, LogDirState::Offline(_)) && Some(&dir.path) == troubled.as_ref()
    });

    let remote_storage = stage.bucket.clone().map(|bucket| {
        Arc::new(NodeBucket { stage: Arc::clone(stage), bucket }) as Arc<dyn RemoteStorage>
    });
    let options = NodeOptions {
        peer_security: Default::default(),
        log_filter: None,
        remote_storage,
        seed: madsim::rand::random(),
        listeners: listeners(stage, id),
        limits: Limits::of(&config),
        peer_listen: (stage.machines.len() > 1).then(|| any_address(PEER_PORT)),
        config,
        start: StartOptions::default(),
    };

    match Node::start(options, dirs, found).await {
        Ok(node) => Ok((node, lacks_troubled_dir)),
        Err(why) => Err(format!("it does not start: {why}")),
    }
}

fn open(
    stage: &Stage,
    id: usize,
    config: &BrokerConfig,
) -> Result<(LogDirs<SimDisk>, Recovered), String> {
    let server = &stage.plan.servers[id];
    let fresh = FreshIdentity {
        cluster_id: None,
        new_cluster_id: "c2ltdWxhdGVkLWNsdXN0ZQ".into(),
        node_id: id as i32 + 1,
        directory_id: [id as u8 + 1; 16],
    };
    let options = StoreOptions {
        batches_at_once: server.batches_at_once,
        synced: is_synced(server),
        lanes: config.disks.lanes.unwrap_or(1),
        ..StoreOptions::default()
    };

    let count = config.settings().log_dirs().len() as u32;
    let (first, further) = log_dirs::listed(&stage.machines[id].disk, count, fresh.directory_id);
    stage.machines[id].disk.set_clock(wall());
    LogDirs::open(first, further, &options, &fresh, wall())
        .map_err(|why| format!("its log directory cannot be opened: {why}"))
}

/// Returns an open listener, and one with SASL if any client logs in.
fn listeners(stage: &Stage, id: usize) -> Vec<ListenerOptions> {
    let listener = |name: &str, port, sasl| ListenerOptions {
        security: Security { sasl, ..Security::default() },
        name: name.into(),
        bind: any_address(port),
        advertised: Some((host(id + 1), port)),
    };
    let mut all = vec![listener("PLAINTEXT", PORT, None)];

    if stage.plan.users.iter().any(|user| user.login.is_some()) {
        let realm = SimRealm::new(stage.plan.servers[id].reauth_ms);
        all.push(listener("SASL_PLAINTEXT", SASL_PORT, Some(Session::new(Arc::new(realm)))));
    }
    all
}

fn any_address(port: u16) -> SocketAddr {
    SocketAddr::from(([0, 0, 0, 0], port))
}

/// Returns whether the faults are over, and a planned failure of this broker's disk has not ended it.
/// If that has struck one of several disks, the broker runs on without it until it is restarted.
fn is_restart_due(stage: &Stage, id: usize) -> bool {
    let planned = *stage.machines[id].crash.lock().expect("nobody panics under this lock");

    planned.is_some() && !stage.told().is_loading
}

/// Runs a node until it ends. Returns how it stopped in order, or the reason why it failed.
async fn live(stage: &Arc<Stage>, id: usize) -> Result<String, String> {
    let machine = &stage.machines[id];
    let (node, lacks_troubled_dir) = start(stage, id).await?;

    stage.say(|| format!("broker {} is up", id + 1));
    loop {
        tokio::select! {
            biased;
            phase = node.ended() => return Err(format!("{phase:?}")),
            () = machine.stops.notified() => break,
            () = sleep(LOOK) => {
                let status = node.status();
                machine.is_up.store(status.ready, Relaxed);
                let summary = node.monitor().summary();
                stage.told().reach.has_download |= summary.remote.is_some_and(|it| it.fetch_bytes > 0);
                if !summary.offline_dirs.is_empty() && is_restart_due(stage, id) {
                    return Err("it is restarted to bring a log directory back".into());
                }
                // A full disk has no room to replay its journal. Its error asks for a restart once it has.
                if lacks_troubled_dir && machine.disk.troubled_volume().is_none() {
                    machine.end(false, 200);
                }
                *machine.status.lock().expect("nobody panics under this lock") = format!("{status:?}, {:?}", node.links());
            }
        }
    }
    Ok(format!("{:?}, as it was asked to", node.stop().await))
}
