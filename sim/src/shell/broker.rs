//! The process of a broker: a complete node over a simulated disk, like the one that `quipu serve`
//! runs over a real disk.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use quipu_core::broker::startup_checks::StartOptions;
use quipu_core::config::{BrokerConfig, Durability};
use quipu_core::storage::{FreshIdentity, Store, StoreOptions};
use quipu_net::{Limits, ListenerOptions, Node, NodeOptions};
use tokio::time::sleep;

use super::stage::{PORT, Stage, host, wall};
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
    if ended.is_err() && planned.is_none() && !machine.was_full.load(Relaxed) {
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

/// Starts a node over the contents of its disk.
async fn start(stage: &Stage, id: usize) -> Result<Node, String> {
    let (machine, server) = (&stage.machines[id], &stage.plan.servers[id]);
    let config = BrokerConfig::new(settings(&server.configs));
    let fresh = FreshIdentity {
        cluster_id: None,
        new_cluster_id: "c2ltdWxhdGVkLWNsdXN0ZQ".into(),
        node_id: id as i32 + 1,
        directory_id: [id as u8 + 1; 16],
    };
    let synced = is_synced(server);
    let options = StoreOptions {
        batches_at_once: server.batches_at_once,
        synced,
        lanes: config.disks.lanes.unwrap_or(1),
        ..StoreOptions::default()
    };
    let (store, found) = match Store::open(machine.disk.clone(), options, &fresh, wall()) {
        Ok(opened) => opened,
        Err(why) => return Err(format!("its log directory cannot be opened: {why}")),
    };
    let any = |port| SocketAddr::from(([0, 0, 0, 0], port));
    let listener = ListenerOptions {
        security: Default::default(),
        name: "PLAINTEXT".into(),
        bind: any(PORT),
        advertised: Some((host(id + 1), PORT)),
    };
    let options = NodeOptions {
        peer_security: Default::default(),
        log_filter: None,
        remote_storage: None,
        seed: madsim::rand::random(),
        listeners: vec![listener],
        limits: Limits::of(&config),
        peer_listen: (stage.machines.len() > 1).then(|| any(PEER_PORT)),
        config,
        start: StartOptions::default(),
    };
    Node::start(options, store, found).await.map_err(|why| format!("it does not start: {why}"))
}

/// Runs a node until it ends. Returns how it stopped in order, or the reason why it failed.
async fn live(stage: &Arc<Stage>, id: usize) -> Result<String, String> {
    let (machine, node) = (&stage.machines[id], start(stage, id).await?);
    stage.say(|| format!("broker {} is up", id + 1));
    loop {
        tokio::select! {
            biased;
            phase = node.ended() => return Err(format!("{phase:?}")),
            () = machine.stops.notified() => break,
            () = sleep(LOOK) => {
                let status = node.status();
                machine.is_up.store(status.ready, Relaxed);
                *machine.status.lock().expect("nobody panics under this lock") = format!("{status:?}, {:?}", node.links());
            }
        }
    }
    Ok(format!("{:?}, as it was asked to", node.stop().await))
}
