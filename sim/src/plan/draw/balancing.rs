//! Draws a plan for a cluster in racks that has a balancer. Brokers join, are drained and maintained,
//! a rack is lost and a disk fills up, under all faults that damage no disk. Some plans have only a
//! rolling restart instead.

use super::cluster::{
    FORMATION_MS, draw_faults, draw_in_sync, draw_servers, draw_weather, make_one_producer_patient,
};
use super::dense::{keep_few_clients, lengthen_fetch_waits};
use super::heartbeat_members::draw_heartbeat_members;
use super::transactions::draw_transactions;
use super::{
    OFFSETS_KEPT_MINUTES, PRODUCERS_KEPT_MS, draw_early_end, draw_topics, draw_users, pair,
};
use crate::plan::costs::Costs;
use crate::plan::fault::{Blow, Fault, FaultPlan};
use crate::plan::heavy_load::{FAST, MB};
use crate::plan::load_bursts::{Course, Tide, between};
use crate::plan::trigger::Trigger;
use crate::plan::{Deeds, Plan, UserPlan};
use crate::rng::Rng;
use crate::workload::balancer_operator::{BalancerOperatorPlan, Task};
use crate::workload::reassignments::ReassignmentsPlan;
use crate::world::address::peer_address;
use crate::world::network::Weather;

/// The first voters, each in another rack.
const VOTERS: [usize; 3] = [0, 1, 2];
/// The most replicas of a partition.
const MOST_REPLICAS: i16 = 3;
/// The brokers to which an operator reassigns partitions by hand. None of them starts late.
const BY_HAND: usize = 4;
/// The time at which all topics exist and the cluster is even, if no fault strikes. In milliseconds.
const EVEN_AT_MS: u64 = 12_000;

impl Plan {
    /// Draws the plan of a seed for at least six brokers.
    pub fn draw_balanced(seed: u64, count: usize) -> Plan {
        let rng = &mut Rng::new(seed ^ 0x6261_6c61_6e63_6500 ^ count as u64);
        let course = Course { load_ms: 20_000 + rng.below(15_000), tides: Vec::new() };
        let racks = (3 + rng.below(3) as usize).min(count / 2);
        let heal_ms = 6_000 + rng.below(6_000);

        let mut plan = draw_base(seed, rng, &course, count);
        configure(rng, &mut plan, racks, heal_ms);
        if rng.percent(20) {
            restart_in_turn(rng, &mut plan);
            return plan;
        }

        let faults = draw_faults(rng, &course, (count, plan.users.len()), &VOTERS);
        plan.faults = faults.into_iter().filter(|fault| !fault.what.damages()).collect();
        plan.weather = draw_weather(rng);
        plan.echoes_per_mille = if rng.percent(30) { rng.below(100) } else { 0 };

        draw_joins(rng, &mut plan);
        draw_tasks(rng, &mut plan);
        if rng.percent(50) {
            lose_rack(rng, &mut plan, racks, heal_ms);
        }
        if rng.percent(40) {
            fill_disk(rng, &mut plan);
        }
        if rng.percent(30) {
            move_by_hand(rng, &mut plan);
        }

        plan.faults.sort_by_key(|fault| fault.at_ms);
        plan
    }

    /// Draws the same cluster with few, slow clients. Clients cause most events of a run, and the
    /// balancer needs only their bytes.
    pub(crate) fn draw_small_balanced(seed: u64, count: usize) -> Plan {
        let rng = &mut Rng::new(seed ^ 0x0073_6d61_6c6c);
        let mut plan = Plan::draw_balanced(seed, count);
        let ease = between(rng, 4, 16);

        keep_few_clients(rng, &mut plan);
        lengthen_fetch_waits(&mut plan);
        plan.tides.push(Tide { at_ms: FORMATION_MS, ease });
        plan.ends_early = draw_early_end(rng);

        for server in &mut plan.servers {
            server.reported_disk_bytes /= ease.isqrt();
        }
        kill_targets_of_moves(rng, &mut plan);
        plan
    }
}

/// After some tasks of the operator, kills the next broker that takes a replica in or gives one up.
fn kill_targets_of_moves(rng: &mut Rng, plan: &mut Plan) {
    let Some(Deeds::Balance(operator)) = plan.users.last().map(|user| &user.does) else { return };

    for &(at_ms, _) in &operator.tasks {
        if rng.percent(25) {
            let what = Box::new(Fault::Kill { server: 0, down_ms: rng.below(plan.load_ms / 2) });
            let what = Fault::Triggered { on: Trigger::Placement, after_us: 0, what };
            plan.faults.push(FaultPlan { at_ms, what });
        }
    }
    plan.faults.sort_by_key(|fault| fault.at_ms);
}

/// Draws the brokers and the load, with one to three partitions for each broker.
fn draw_base(seed: u64, rng: &mut Rng, course: &Course, count: usize) -> Plan {
    let mut topics = draw_topics(rng, course);
    for topic in &mut topics {
        topic.partitions = (count as u64 / 2 + rng.below(count as u64 / 2 + 2)) as i32;
        topic.replicas =
            Some(if rng.percent(70) { MOST_REPLICAS } else { 1 + rng.below(2) as i16 });
    }

    let mut users = draw_users(rng, &topics, course);
    let forgets = (OFFSETS_KEPT_MINUTES, PRODUCERS_KEPT_MS);
    let mut servers = draw_servers(rng, course, forgets, (count, &VOTERS));
    draw_in_sync(seed, &mut users, &mut servers);
    draw_transactions(seed, &mut users, &mut servers);
    draw_heartbeat_members(seed, course.load_ms, &mut servers, &mut users);
    make_one_producer_patient(&mut users);
    for topic in users.iter_mut().flat_map(UserPlan::topics_mut) {
        topic.replicas = topic.replicas.map(|replicas| replicas.min(MOST_REPLICAS));
    }

    // Slow links make moves last long enough for faults to strike them.
    let costs = rng.percent(60).then(|| Costs {
        round_trip_us: between(rng, 2_000, 60_000),
        link_bytes_per_s: between(rng, MB, FAST),
        sync_us: between(rng, 500, 10_000),
        disk_bytes_per_s: (0..count).map(|_| between(rng, 5 * MB, FAST)).collect(),
    });

    Plan {
        seed,
        load_ms: course.load_ms,
        tides: Vec::new(),
        metadata_max_age_ms: 10_000,
        servers,
        users,
        weather: Weather::FAIR,
        faults: Vec::new(),
        power_loss_at_end: rng.percent(50),
        echoes_per_mille: 0,
        first_record_due_ms: Some(FORMATION_MS),
        costs,
        expectations: None,
        bucket: None,
        ends_early: false,
        salvages: false,
    }
}

/// Draws the racks, and the configs of the balancer. Its times are hundreds of times shorter than in
/// production.
fn configure(rng: &mut Rng, plan: &mut Plan, racks: usize, heal_ms: u64) {
    let mut common = vec![
        pair("quipu.balancer.interval.ms", 500 + rng.below(500)),
        pair("quipu.balancer.heal.after.ms", heal_ms),
        pair("quipu.balancer.moves.per.broker", between(rng, 1, 6)),
        pair("quipu.balancer.disk.percent", 70 + rng.below(15)),
    ];
    common.extend(rng.percent(15).then(|| pair("quipu.balancer", "advise")));
    let in_small_steps = rng.percent(40);

    for (at, server) in plan.servers.iter_mut().enumerate() {
        server.configs.extend(common.iter().cloned());
        server.configs.push(pair("broker.rack", format!("r{}", at % racks)));

        if in_small_steps {
            server.limits.bounds.logs_per_wake = between(rng, 2, 32) as usize;
            server.limits.bounds.elections_at_once = between(rng, 1, 8) as usize;
        }
    }
}

/// Stops as many brokers in turn as the load has time for, a voter first.
fn restart_in_turn(rng: &mut Rng, plan: &mut Plan) {
    for user in &mut plan.users {
        if let Deeds::Operate(operator) = &mut user.does {
            operator.every_ms = 0;
        }
    }

    let mut at_ms = EVEN_AT_MS;
    plan.load_ms += EVEN_AT_MS;
    for server in 0..plan.servers.len() {
        let down_ms = between(rng, 100, 3_000);
        if at_ms + down_ms < plan.load_ms {
            plan.faults.push(FaultPlan { at_ms, what: Fault::Stop { server, down_ms } });
        }
        at_ms += down_ms + between(rng, 500, 3_000);
    }
}

/// Lets the last brokers join later. Half of the plans also even out small differences in bytes.
fn draw_joins(rng: &mut Rng, plan: &mut Plan) {
    let count = plan.servers.len();
    let joining = 1 + rng.below(count as u64 / 3) as usize;
    let at_ms = between(rng, 4_000, plan.load_ms * 2 / 3);

    for server in &mut plan.servers[count - joining..] {
        server.starts_at_ms = at_ms + rng.below(3_000);
        server.configs.push(pair("quipu.join", peer_address(1)));
    }

    if rng.percent(50) {
        let tolerance = pair("quipu.balancer.tolerance.bytes", between(rng, 2_000, 50_000));
        plan.servers.iter_mut().for_each(|server| server.configs.push(tolerance.clone()));
    }
}

/// Adds the operator of the balancer.
fn draw_tasks(rng: &mut Rng, plan: &mut Plan) {
    let count = plan.servers.len() as u64;
    let load_ms = plan.load_ms;
    let time = |rng: &mut Rng| 4_000 + rng.below(load_ms - 6_000);
    let broker = |rng: &mut Rng| 1 + rng.below(count) as i32;
    let mut tasks = Vec::new();

    for (verb, percent) in [("drain", 70), ("drain", 40), ("maintain", 40)] {
        let id = broker(rng);
        let at_ms = time(rng);
        if !rng.percent(percent) {
            continue;
        }

        tasks.push((at_ms, Task::Command(format!("{verb} {id}"))));
        if rng.percent(30) {
            tasks.push((at_ms + between(rng, 1, 8_000), Task::Command(format!("include {id}"))));
        }
    }

    for (command, percent) in [("apply", 50), ("stop", 10), ("release", 20)] {
        let task = (time(rng), Task::Command(command.to_owned()));
        tasks.extend(rng.percent(percent).then_some(task));
    }

    // A broker that is not in the list of voters replaces one that is.
    if rng.percent(40) {
        let at_ms = time(rng);
        tasks.push((at_ms, Task::AddVoter(4 + rng.below(count - 3) as i32)));
        tasks.push((at_ms + rng.below(3_000), Task::RemoveVoter(1 + rng.below(3) as i32)));
    }

    tasks.sort_by_key(|(at_ms, _)| *at_ms);
    let does = Deeds::Balance(BalancerOperatorPlan { tasks });
    plan.users.push(UserPlan { drift_ppm: 0, off_ms: 0, does, login: None });
}

/// Takes the power from all brokers of a rack, mostly for so long that their replicas are made
/// again. The controller may change meanwhile.
fn lose_rack(rng: &mut Rng, plan: &mut Plan, racks: usize, heal_ms: u64) {
    let rack = rng.below(racks as u64) as usize;
    let at_ms = between(rng, 5_000, plan.load_ms / 2);
    let outage_ms = heal_ms / 2 + rng.below(3 * heal_ms);

    for server in (rack..plan.servers.len()).step_by(racks) {
        let down_ms = outage_ms + rng.below(2_000);
        plan.faults.push(FaultPlan { at_ms, what: Fault::PowerLoss { server, down_ms } });
    }

    if rng.percent(50) {
        let what = Fault::StrikeLeader { blow: Blow::Kill, ms: between(rng, 100, 2_000) };
        plan.faults.push(FaultPlan { at_ms: at_ms + rng.below(heal_ms), what });
    }
}

/// Gives one broker a disk that the load may fill beyond the limit.
fn fill_disk(rng: &mut Rng, plan: &mut Plan) {
    let at = rng.below(plan.servers.len() as u64) as usize;
    let server = &mut plan.servers[at];

    server.reported_disk_bytes = between(rng, 100_000, 1_500_000);
    server.configs.push(pair("quipu.disk.reserve.bytes", 0));
}

fn move_by_hand(rng: &mut Rng, plan: &mut Plan) {
    let Some(Deeds::Operate(operator)) = plan.users.first_mut().map(|user| &mut user.does) else {
        return;
    };

    operator.every_ms = 500 + rng.below(3_000);
    operator.moves = Some(ReassignmentsPlan {
        brokers: BY_HAND,
        percent: 70,
        others_percent: 0,
        favourite: None,
    });
}
