//! Draws plans of the event simulator, and limits them to what this one supports. It cannot look into
//! brokers to see what they may forget.

use crate::plan::fault::{Blow, Fault, FaultPlan, VolumeFault};
use crate::plan::{Deeds, Plan};
use crate::rng::Rng;
use crate::world::network::Weather;

/// The maximum length of the load in milliseconds. A simulated second costs a hundred times as much
/// as in the event simulator.
const LOAD_MS: u64 = 12_000;
/// Configs that let brokers rightly delete or lose acknowledged data. When they do so can be seen
/// only from inside the broker. Some plans get unsynced brokers all the same, and no faults that
/// such a broker may lose records in.
const FORGETFUL: [&str; 5] = [
    "retention.ms",
    "retention.bytes",
    "offsets.retention.minutes",
    "producer.id.expiration.ms",
    "quipu.durability",
];

/// One in so many plans has brokers that acknowledge records before they are on disk
/// (`quipu.durability=none`).
const UNSYNCED: u64 = 6;

/// The longest `log.retention.check.interval.ms` with a bucket, so that records leave the disks.
const RETENTION_CHECK_MS: u64 = 500;

/// Returns the plan of a seed, for one or three brokers. Four seeds of five have clients that log in,
/// a bucket, and several disks. The others have one disk, no bucket, and sometimes a heavy load.
pub fn plan_of(seed: u64) -> Plan {
    let plan = match seed % 10 {
        4 => without_features(draw(seed)),
        9 => without_features(Plan::draw_heavy_load(seed)),
        _ => with_features(seed),
    };

    fitted(plan)
}

/// The shell's queues need the busy clients of large plans.
fn draw(seed: u64) -> Plan {
    match Rng::new(seed ^ 0x0073_6865_6c6c).percent(40) {
        true => Plan::draw(seed),
        false => Plan::draw_cluster(seed, 3),
    }
}

fn with_features(seed: u64) -> Plan {
    let has_all = |plan: &Plan| {
        plan.users.iter().any(|user| user.login.is_some())
            && plan.servers[0].configs.iter().any(|(name, _)| name == "log.dirs")
            && !plan.has_upgrade()
    };
    let mut rng = Rng::new(seed ^ 0x0061_6c6c);
    let found = std::iter::repeat_with(|| draw(rng.bits())).find(has_all);

    let mut plan = shortened(found.expect("the draws have no end")).with_tiering();
    for server in &mut plan.servers {
        let check = ("log.retention.check.interval.ms".into(), RETENTION_CHECK_MS.to_string());
        server.configs.push(check);
    }
    plan
}

fn without_features(mut plan: Plan) -> Plan {
    for server in &mut plan.servers {
        server.configs.retain(|(name, _)| name != "log.dirs");
    }

    plan.users.retain(|user| !matches!(user.does, Deeds::Secure(_) | Deeds::Move(_)));
    plan.users.iter_mut().for_each(|user| user.login = None);
    plan.faults.retain(|fault| !matches!(fault.what, Fault::Volume { .. }));
    shortened(plan)
}

fn shortened(plan: Plan) -> Plan {
    Plan { load_ms: plan.load_ms.min(LOAD_MS), tides: Vec::new(), ..plan }
}

/// Limits a plan to what this simulator supports.
fn fitted(mut plan: Plan) -> Plan {
    let count = plan.servers.len();
    let faults = std::mem::take(&mut plan.faults);
    let faults = faults.into_iter().filter(|fault| fault.at_ms < plan.load_ms);
    plan.faults = faults.filter_map(|fault| fit(fault, count)).collect();
    let keeps = |(name, _): &(String, String)| !FORGETFUL.contains(&name.as_str());
    let is_min_in_sync = |(name, _): &(String, String)| name == "min.insync.replicas";
    let min_in_sync = plan.servers[0].configs.iter().find(|it| is_min_in_sync(it)).cloned();

    for server in &mut plan.servers {
        server.configs.retain(keeps);

        // Slow disk operations go on after the faults, and one could exceed a drawn timeout.
        server.configs.retain(|(name, _)| name != "log.dir.failure.timeout.ms");

        // A new broker with a lower value is refused, and no operator comes.
        server.configs.retain(|it| !is_min_in_sync(it));
        server.configs.extend(min_in_sync.clone());
    }
    for user in &mut plan.users {
        if let Deeds::Operate(operator) = &mut user.does {
            operator.topics.iter_mut().for_each(|topic| topic.configs.retain(keeps));
        }
    }
    if Rng::new(plan.seed ^ 0x6e6f_7379_6e63).below(UNSYNCED) == 0 {
        keep_power(&mut plan);
    }
    plan
}

/// Lets brokers acknowledge records that are only in memory, and removes all faults that end a
/// process without an orderly stop.
fn keep_power(plan: &mut Plan) {
    for server in &mut plan.servers {
        server.configs.push(("quipu.durability".into(), "none".into()));
    }
    plan.power_loss_at_end = false;
    plan.faults.retain(|fault| {
        matches!(
            fault.what,
            Fault::Stop { .. }
                | Fault::Pause { .. }
                | Fault::Cut { .. }
                | Fault::Part { .. }
                | Fault::Storm { .. }
                | Fault::KillUser { .. }
        )
    });
}

/// Adapts a fault to this simulator. It does not know the leader, so a broker determined by the
/// time of the fault is struck instead. Faults that damage a disk, or depend on its timing, are
/// left to the event simulator.
fn fit(FaultPlan { at_ms, what }: FaultPlan, count: usize) -> Option<FaultPlan> {
    let server = at_ms as usize % count;
    let others = || (0..count).filter(move |other| *other != server);
    let part = |ways, ms| Fault::Part {
        shape: crate::plan::fault::Shape::Isolated,
        ways,
        flaps_ms: 0,
        ms,
    };
    let what = match what {
        Fault::StrikeLeader { blow, ms } => match blow {
            Blow::Kill => Fault::Kill { server, down_ms: ms },
            Blow::PowerLoss => Fault::PowerLoss { server, down_ms: ms },
            Blow::Pause => Fault::Pause { server, ms },
            Blow::Isolate => part(others().flat_map(|o| [(server, o), (o, server)]).collect(), ms),
            Blow::Mute => part(others().map(|o| (server, o)).collect(), ms),
            Blow::Deafen => part(others().map(|o| (o, server)).collect(), ms),
        },
        Fault::Storm { weather, ms } => Fault::Storm {
            weather: Weather { lost_per_mille: weather.lost_per_mille.min(100), ..weather },
            ms,
        },
        Fault::Volume { how: VolumeFault::Fails | VolumeFault::Full, .. } => what,
        Fault::SlowDisk { .. }
        | Fault::SlowCleaner { .. }
        | Fault::Stall { .. }
        | Fault::Volume { .. }
        | Fault::FailReads { .. }
        | Fault::FailOpens { .. }
        | Fault::Jump { .. }
        | Fault::Reset { .. }
        | Fault::ResetPeers { .. }
        | Fault::SlowPath { .. }
        | Fault::Triggered { .. }
        | Fault::Mistake(_) => return None,
        damaging if damaging.damages() => return None,
        other => other,
    };
    Some(FaultPlan { at_ms, what })
}
