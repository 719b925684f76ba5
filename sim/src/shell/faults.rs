//! Injects the faults of a run, and heals them.

use std::sync::Arc;
use std::time::Duration;

use madsim::net::NetSim;
use madsim::runtime::Handle;
use madsim::task::NodeId;
use tokio::time::sleep;

use super::stage::Stage;
use crate::bucket::SimBucket;
use crate::disk::Trouble;
use crate::plan::fault::{Fault, VolumeFault};
use crate::world::network::Weather;

/// The machines, by their ids in madsim.
#[derive(Clone)]
pub(super) struct Nodes {
    pub(super) brokers: Vec<NodeId>,
    pub(super) users: Vec<NodeId>,
}

impl Nodes {
    /// Starts a fault of the plan. Faults with a duration end by themselves.
    pub(super) fn strike(&self, stage: &Arc<Stage>, fault: &Fault) {
        stage.say(|| format!("fault: {fault:?}"));
        match fault.clone() {
            Fault::Kill { server, down_ms } => stage.machines[server].end(false, down_ms),
            Fault::PowerLoss { server, down_ms } => stage.machines[server].end(true, down_ms),
            Fault::AllDown { power, down_ms } => {
                stage.machines.iter().for_each(|machine| machine.end(power, down_ms));
            }
            Fault::CrashRecovering { server, operations, power, down_ms, .. } => {
                stage.machines[server].end(power, down_ms);
                fails(stage, server, (power, down_ms));
                stage.machines[server].disk.crash_after(operations);
            }
            Fault::CrashWriting { server, operations, power, down_ms }
            | Fault::CrashCheckpointing { server, operations, power, down_ms, .. } => {
                fails(stage, server, (power, down_ms));
                stage.machines[server].disk.crash_after(operations);
            }
            Fault::FailSync { server, down_ms, .. } => {
                fails(stage, server, (true, down_ms));
                stage.machines[server].disk.fail_next_sync();
            }
            Fault::FailWrite { server, operations, down_ms } => {
                fails(stage, server, (true, down_ms));
                stage.machines[server].disk.fail_after(operations);
            }
            Fault::Stop { server, down_ms } => {
                fails(stage, server, (false, down_ms));
                stage.machines[server].stops.notify_one();
            }
            lasting => self.begin(stage, lasting),
        }
    }

    fn begin(&self, stage: &Arc<Stage>, fault: Fault) {
        let (world, net) = (Handle::current(), NetSim::current());
        match fault {
            Fault::Pause { server, ms } => {
                let node = self.brokers[server];
                world.pause(node);
                after(ms, move || Handle::current().resume(node));
            }
            Fault::Full { server, room, ms } => {
                let disk = stage.machines[server].disk.clone();
                disk.set_room(Some(disk.used() + room));
                after(ms, move || disk.set_room(None));
            }
            Fault::Volume { server, volume, how, ms } => {
                let trouble =
                    if how == VolumeFault::Full { Trouble::Full } else { Trouble::Failed };
                stage.machines[server].disk.set_trouble(Some((volume, trouble)));

                // A directory that has gone offline needs a restart.
                let stage = Arc::clone(stage);
                after(ms, move || {
                    stage.machines[server].disk.set_trouble(None);
                    if trouble == Trouble::Failed {
                        stage.machines[server].end(true, 200);
                    }
                });
            }
            Fault::Cut { user, server, up, down, ms } => {
                let (user, server) = (self.users[user], self.brokers[server]);
                let ways = [(up, (user, server)), (down, (server, user))];
                cut(ways.into_iter().filter(|(is, _)| *is).map(|(_, way)| way).collect(), ms);
            }
            Fault::Part { ways, ms, .. } => {
                cut(
                    ways.into_iter().map(|(a, b)| (self.brokers[a], self.brokers[b])).collect(),
                    ms,
                );
            }
            Fault::Storm { weather, ms } => {
                set_weather(&net, &weather);
                let fair = stage.plan.weather.clone();
                after(ms, move || set_weather(&NetSim::current(), &fair));
            }
            // A client that is already down comes back as planned before.
            Fault::KillUser { user, .. } if !stage.told().clients[user].is_up => {}
            Fault::KillUser { user, down_ms } => {
                let (node, stage) = (self.users[user], Arc::clone(stage));
                world.kill(node);
                stage.ended(user);
                after(down_ms, move || Handle::current().restart(node));
            }
            other => unreachable!("{other:?} is no fault of this tier"),
        }
    }

    /// Heals everything that can be repaired.
    pub(super) fn heal(&self, stage: &Arc<Stage>) {
        let (world, net) = (Handle::current(), NetSim::current());
        stage.say(|| "all faults are healed".to_string());
        let all = || self.brokers.iter().chain(&self.users).copied();
        for from in all() {
            all().filter(|to| *to != from).for_each(|to| net.unclog_link(from, to));
        }
        set_weather(&net, &Weather::FAIR);
        self.brokers.iter().for_each(|node| world.resume(*node));
        for machine in &stage.machines {
            machine.disk.set_room(None);
            machine.disk.calm();
        }
        stage.bucket.iter().for_each(SimBucket::heal);
    }
}

/// Sets how a broker's machine ends when its disk fails, or after the broker has stopped in order.
fn fails(stage: &Stage, server: usize, how: (bool, u64)) {
    *stage.machines[server].crash.lock().expect("nobody panics under this lock") = Some(how);
}

fn cut(ways: Vec<(NodeId, NodeId)>, ms: u64) {
    let net = NetSim::current();
    ways.iter().for_each(|(from, to)| net.clog_link(*from, *to));
    after(ms, move || ways.iter().for_each(|(from, to)| NetSim::current().unclog_link(*from, *to)));
}

fn after(ms: u64, deed: impl FnOnce() + Send + 'static) {
    drop(tokio::spawn(async move {
        sleep(Duration::from_millis(ms)).await;
        deed();
    }));
}

/// Sets the latencies and losses of the network from now on.
pub(super) fn set_weather(net: &NetSim, weather: &Weather) {
    let (least, spread) = (weather.least_us, weather.spread_us.max(1));
    net.update_config(|config| {
        config.packet_loss_rate = weather.lost_per_mille as f64 / 1000.0;
        config.send_latency = Duration::from_micros(least)..Duration::from_micros(least + spread);
    });
}
