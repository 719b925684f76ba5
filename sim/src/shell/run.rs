//! Runs a plan on complete nodes: the load with its faults, the healing, and the final reader.

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use madsim::net::NetSim;
use madsim::runtime::Handle;
use quipu_client::TopicPartition;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use super::faults::{Nodes, set_weather};
use super::stage::{ClientState, Machine, Stage, host};
use super::{Reach, Remains, broker, broker_restarts, client};
use crate::plan::Plan;
use crate::rng::Rng;
use crate::workload::final_reader::FinalReader;

/// How long the cluster may take to settle once all faults are healed: many times the longest
/// timeout.
const PATIENCE: Duration = Duration::from_secs(400);
/// The interval at which that is checked.
const LOOK: Duration = Duration::from_millis(250);
/// The time after healing in which a broker that was cut off must catch up with the metadata. The
/// final reader asks any broker, and this tier cannot look into them.
const CATCH_UP: Duration = Duration::from_secs(10);

/// Runs a plan from start to end.
pub(super) async fn conduct(plan: Plan, aloud: bool) -> Remains {
    let begun = Instant::now();
    let (stage, nodes) = build(plan, aloud);
    stage.told().trace.mark(&chance());
    for fault in &stage.plan.faults {
        sleep_until(begun + Duration::from_millis(fault.at_ms)).await;
        nodes.strike(&stage, &fault.what);
    }
    sleep_until(begun + Duration::from_millis(stage.plan.load_ms)).await;
    stage.told().is_loading = false;
    nodes.heal(&stage);
    let mut rested = rest(&stage).await;
    if rested.is_ok() {
        sleep_until(begun + Duration::from_millis(stage.plan.load_ms) + CATCH_UP).await;
        for (id, node) in nodes.users.iter().enumerate() {
            Handle::current().kill(*node);
            stage.ended(id);
        }
        if stage.plan.power_loss_at_end {
            stage.machines.iter().for_each(|machine| machine.end(true, 100));
            sleep(Duration::from_secs(1)).await;
        }
        rested = read_all(&stage).await;
    }
    let mut told = stage.told();
    Remains {
        hash: told.trace.hash(),
        history: std::mem::take(&mut told.history),
        seconds: begun.elapsed().as_secs_f64(),
        faults: stage.plan.faults.len(),
        reach: Reach { has_further_disk: has_further_disk(&stage), ..told.reach },
        wrong: told.wrong.take(),
        stuck: rested.err(),
    }
}

/// Returns whether a broker has records on another disk than its first.
fn has_further_disk(stage: &Stage) -> bool {
    let mut files = stage.machines.iter().flat_map(|machine| machine.disk.all_files());

    files.any(|(path, bytes)| {
        !path.starts_with("@0/") && path.ends_with(".log") && !bytes.is_empty()
    })
}

/// Draws from every source of randomness and time that programs use. Two runs of a seed have the
/// same trace only if the simulator controls all of them.
fn chance() -> [u64; 3] {
    let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    [madsim::rand::random(), RandomState::new().hash_one(0), wall.as_nanos() as u64]
}

/// Starts all machines.
fn build(plan: Plan, aloud: bool) -> (Arc<Stage>, Nodes) {
    let (world, net) = (Handle::current(), NetSim::current());
    let mut rng = Rng::new(plan.seed ^ 0x6469_736b);
    set_weather(&net, &plan.weather);
    let (machines, downs): (Vec<_>, Vec<_>) = plan
        .servers
        .iter()
        .map(|_| {
            let (restarts, downs) = mpsc::unbounded_channel();
            (Machine::new(rng.bits(), restarts), downs)
        })
        .unzip();
    let stage = Arc::new(Stage::new(plan, machines, aloud));
    let mut nodes = Nodes { brokers: Vec::new(), users: Vec::new() };
    for (id, downs) in downs.into_iter().enumerate() {
        let ip = format!("10.0.0.{}", id + 1).parse().expect("an address");
        net.add_dns_record(&host(id + 1), ip);
        let theirs = Arc::clone(&stage);
        let machine = world.create_node().name(host(id + 1)).ip(ip);
        let node = machine.init(move || broker::serve(Arc::clone(&theirs), id)).build().id();
        tokio::spawn(broker_restarts::keep(Arc::clone(&stage), id, node, downs));
        nodes.brokers.push(node);
    }
    nodes.users = (0..stage.plan.users.len()).map(|id| start_client(&stage, id)).collect();
    (stage, nodes)
}

fn start_client(stage: &Arc<Stage>, id: usize) -> madsim::task::NodeId {
    let theirs = Arc::clone(stage);
    let ip = format!("10.0.1.{}", id + 1).parse().expect("an address");
    let world = Handle::current();
    let machine = world.create_node().name(format!("user-{id}")).ip(ip);
    machine.init(move || client::play(Arc::clone(&theirs), id)).build().id()
}

/// Waits until no broker and no client is waiting for anything. The error lists those that still
/// are.
async fn rest(stage: &Arc<Stage>) -> Result<(), String> {
    let since = Instant::now();
    loop {
        sleep(LOOK).await;
        let waiting = stage.restless();
        if waiting.is_empty() {
            return Ok(());
        }
        if since.elapsed() > PATIENCE {
            return Err(format!("{}\n           {}", waiting.join("; "), stage.statuses()));
        }
    }
}

/// Starts one more client, which reads every partition from its first record to its end.
async fn read_all(stage: &Arc<Stage>) -> Result<(), String> {
    let partitions =
        stage.plan.partitions().into_iter().map(|(t, p)| TopicPartition::new(t, p)).collect();
    let id = stage.plan.users.len();
    let rng = Rng::new(stage.plan.seed ^ 0x0000_6c61_7374);
    let workload = Box::new(FinalReader::new(partitions));
    stage.told().clients.push(ClientState { workload, rng, life: 0, is_up: true });
    start_client(stage, id);
    let rested = rest(stage).await;
    let mut told = stage.told();
    let mut reader = told.clients.pop().expect("it was put there just now");
    reader.workload.hand_in(&mut told.history);
    rested
}
