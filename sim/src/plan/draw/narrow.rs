//! Draws narrow plans: a short load, two or three busy clients, and one pattern of faults. A run costs
//! a third of a dense one, and its cluster works most of the time, so faults meet records. The
//! balancer, a bucket, disks, damage and operators are drawn as in any other plan.

use super::cluster::FORMATION_MS;
use super::dense::{
    draw_scope, end_of_procedure, keep_few_clients, lengthen_fetch_waits, shorten_faults,
    shorten_timeouts,
};
use super::fault_bursts::{Variety, draw_bursts};
use super::outages::draw_outage;
use super::retention_races::draw_retention_race;
use super::slips::draw_slip;
use super::{Allowed, set};
use crate::plan::fault::{Fault, FaultPlan};
use crate::plan::load_bursts::between;
use crate::plan::{Deeds, Plan};
use crate::rng::Rng;

/// The percentage of plans that may draw each feature with topics or clients of its own.
const ALLOWED_PERCENT: u64 = 45;
/// The percentage of clusters in which a broker stays away for seconds.
const OUTAGE_PERCENT: u64 = 60;
/// The percentage of single brokers on whose disk a bit flips.
const FLIP_PERCENT: u64 = 6;
/// The shortest time between two writes of a producer, in milliseconds.
const MIN_WRITE_GAP_MS: u64 = 60;

/// Draws the narrow plan of a seed for `count` brokers.
pub(crate) fn draw_narrow(seed: u64, count: usize) -> Plan {
    let rng = &mut Rng::new(seed ^ 0x6e61_7272_6f77 ^ count as u64);
    let allows = Allowed {
        transactions: rng.percent(ALLOWED_PERCENT),
        compaction: rng.percent(ALLOWED_PERCENT),
        guests: rng.percent(ALLOWED_PERCENT),
    };

    let mut plan = match count {
        1 => draw_single(seed, rng, allows),
        _ => draw_cluster(seed, rng, allows, count),
    };

    draw_slip(&mut plan);
    Plan { ends_early: true, ..plan }
}

fn draw_single(seed: u64, rng: &mut Rng, allows: Allowed) -> Plan {
    let load_ms = 3_000 + rng.below(2_000);
    let scope = draw_scope(rng, load_ms, allows);
    let mut plan = Plan::draw_single_with(seed, rng, scope);

    plan.faults.retain(|fault| !fault.what.damages());

    // A start checks what has happened to the files meanwhile.
    if rng.percent(FLIP_PERCENT) {
        let at_ms = load_ms / 2 + rng.below(load_ms / 3);
        let flip = Fault::Flip { server: 0, draw: rng.bits() };

        plan.faults.push(FaultPlan { at_ms, what: Fault::Kill { server: 0, down_ms: 50 } });
        plan.faults.push(FaultPlan { at_ms: at_ms + 1, what: flip });
    }

    let mut plan = thin_out(rng, plan);
    let variety = Variety::narrow(rng, &plan);

    draw_bursts(rng, &mut plan, &variety, 0..0);
    plan
}

fn draw_cluster(seed: u64, rng: &mut Rng, allows: Allowed, count: usize) -> Plan {
    let load_ms = 6_000 + rng.below(1_000);
    let scope = draw_scope(rng, load_ms, allows);
    let mut plan = Plan::draw_cluster_with(seed, rng, scope, count);

    // This fault keeps a broker away for several times the load.
    plan.faults.retain(|fault| !matches!(fault.what, Fault::LoseTails { .. }));
    shorten_timeouts(rng, &mut plan);
    sync_all_disks(&mut plan);
    start_early(&mut plan);

    let mut plan = thin_out(rng, plan);
    let quiet_until_ms = match end_of_procedure(&plan) {
        Some(end_ms) => end_ms,
        None if draw_retention_race(&mut plan) => load_ms - 1_000,
        None if rng.percent(OUTAGE_PERCENT) => draw_outage(rng, &mut plan).end,
        None => between(rng, 1_000, 2_000),
    };
    let variety = Variety::narrow(rng, &plan);

    // These few clients stay busy during an outage.
    plan.tides.clear();
    draw_bursts(rng, &mut plan, &variety, 0..quiet_until_ms);
    plan
}

/// Leaves few and slow clients and brief faults, and draws the other settings.
fn thin_out(rng: &mut Rng, mut plan: Plan) -> Plan {
    // Each round leaves out some kinds of clients.
    keep_few_clients(rng, &mut plan);
    keep_few_clients(rng, &mut plan);
    lengthen_fetch_waits(&mut plan);

    for user in &mut plan.users {
        if let Deeds::Produce(producer) = &mut user.does {
            producer.every_ms += MIN_WRITE_GAP_MS;
            producer.burst = producer.burst.min(3);
        }
    }

    // The probe at the end needs this topic, and has to wait for each of its partitions.
    for server in &mut plan.servers {
        set(&mut server.configs, "offsets.topic.num.partitions", 1);
    }

    let mut plan = plan.with_drawn_settings();
    shorten_faults(&mut plan, false);
    plan
}

/// The only copy of a record in so small a plan would often be on a disk that is not synced.
fn sync_all_disks(plan: &mut Plan) {
    for server in &mut plan.servers {
        server.configs.retain(|(name, _)| name != "quipu.durability");
    }
}

/// Lets brokers that start late do so within the first second, unless one replaces another.
fn start_early(plan: &mut Plan) {
    if !plan.has_user(|does| matches!(does, Deeds::Replace(_))) {
        plan.servers.iter_mut().for_each(|server| server.starts_at_ms /= 6);
        plan.first_record_due_ms = Some(FORMATION_MS);
    }
}

#[test]
fn narrow_plans_have_fewer_clients_than_dense_ones() {
    let clients = |draw: fn(u64, usize) -> Plan| -> usize {
        (0..100).map(|seed| draw(seed, 3).users.len()).sum()
    };
    let narrow = clients(draw_narrow);
    let dense = clients(Plan::draw_dense);

    assert!(3 * narrow < 2 * dense, "{narrow} and {dense}");
}
