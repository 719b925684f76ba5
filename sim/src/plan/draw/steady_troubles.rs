//! Draws short plans in which one trouble lasts, and nothing else goes wrong: a link that needs
//! seconds for one batch, links that repeat messages, disks that a producer fills, a broker that is
//! cut off, or a broker or disk that stays dead. So the plan can say what the cluster must achieve
//! meanwhile.

use super::pair;
use crate::log_dirs;
use crate::plan::costs::Expectations;
use crate::plan::fault::{Fault, FaultPlan, Shape, VolumeFault};
use crate::plan::heavy_load::{BROKERS, Conditions, STARTS_AT_MS, TOPIC, USUAL};
use crate::plan::load_bursts::between;
use crate::plan::{Deeds, Plan, UserPlan};
use crate::rng::Rng;
use crate::workload::balancer_operator::{BalancerOperatorPlan, Task};
use crate::workload::config_operator::ConfigOperatorPlan;

/// So many records nearly fill a batch.
const RECORDS_IN_A_BATCH: u64 = 60;

/// Draws the plan of a seed for three brokers.
pub(crate) fn draw_steady_trouble(seed: u64) -> Plan {
    let rng = &mut Rng::new(seed ^ 0x7374_6561_6479);
    let common =
        Conditions { seed, round_trip_ms: rng.pick(&[2, 20]), operates_every_ms: 500, ..USUAL };

    let plan = match rng.below(6) {
        0 => thin_links(rng, common),
        1 => filling_disks(rng, common),
        2 => cut_off_broker(rng, common),
        3 => repeating_links(rng, common),
        _ => dead_replicas(rng, common),
    };
    Plan { ends_early: true, power_loss_at_end: rng.percent(50), ..plan }
}

/// A batch takes longer on a link than a follower waits for an answer, but not so long that it lags.
fn thin_links(rng: &mut Rng, common: Conditions) -> Plan {
    // B4 divides this among the leaders, and one broker leads.
    let least_records = Some(BROKERS as u64 * RECORDS_IN_A_BATCH);

    let conditions = Conditions {
        link_bytes_per_s: between(rng, 11_000, 16_000),
        partitions: 1,
        most_open: RECORDS_IN_A_BATCH,
        linger_ms: 200,
        seconds: 14,
        expectations: Expectations { is_stable: true, least_records, ..USUAL.expectations },
        ..common
    };
    conditions.plan()
}

/// Messages between brokers arrive twice, while an administrator keeps altering a config. No request
/// has an unknown outcome, which would allow an older value.
fn repeating_links(rng: &mut Rng, common: Conditions) -> Plan {
    let conditions = Conditions {
        partitions: 2,
        most_open: 100,
        records_per_s: Some(25),
        linger_ms: 40,
        seconds: 4,
        ..common
    };
    let mut plan = conditions.plan();

    let does = Deeds::Administer(ConfigOperatorPlan {
        topics: plan.users[0].topics_mut().to_vec(),
        groups: Vec::new(),
        brokers: BROKERS,
        every_ms: between(rng, 10, 30),
        in_sync_percent: 0,
        votes_percent: 0,
        voters: Vec::new(),
    });
    plan.users.push(UserPlan { drift_ppm: 0, off_ms: 0, does, login: None });

    Plan { echoes_per_mille: between(rng, 200, 600), ..plan }
}

/// Some disks have a little more room than their reserve, and the producer writes more than both.
fn filling_disks(rng: &mut Rng, common: Conditions) -> Plan {
    let conditions = Conditions {
        partitions: rng.pick(&[3, 12]),
        acks: rng.pick(&[-1, 1]),
        most_open: 100,
        records_per_s: Some(200),
        linger_ms: 40,
        seconds: 7,
        ..common
    };
    let mut plan = conditions.plan();

    let reserve = between(rng, 100_000, 300_000);
    let min_isr = between(rng, 1, 2);
    set(
        &mut plan,
        [pair("quipu.disk.reserve.bytes", reserve), pair("min.insync.replicas", min_isr)],
    );

    for server in rng.below(2) as usize..BROKERS {
        let what = Fault::Full { server, room: reserve + rng.below(100_000), ms: 2_500 };
        plan.faults.push(FaultPlan { at_ms: STARTS_AT_MS + 4_000, what });
    }
    plan
}

/// A leader loses its links to the other brokers, in one direction or both, beyond the end of the load.
fn cut_off_broker(rng: &mut Rng, common: Conditions) -> Plan {
    let conditions = Conditions {
        partitions: 6,
        most_open: 100,
        records_per_s: Some(25),
        linger_ms: 40,
        seconds: between(rng, 2, 8),
        ..common
    };
    let mut plan = conditions.plan();

    let server = rng.below(BROKERS as u64) as usize;
    let (first, end) = rng.pick(&[(0, 1), (1, 2), (0, 2)]);
    let others = (0..BROKERS).filter(|other| *other != server);
    let ways = others.flat_map(|other| [(server, other), (other, server)][first..end].to_vec());

    let at_ms = STARTS_AT_MS + 1_000;
    let ms = plan.load_ms - at_ms;
    let what = Fault::Part { shape: Shape::Isolated, ways: ways.collect(), flaps_ms: 0, ms };
    plan.faults.push(FaultPlan { at_ms, what });
    plan
}

/// A broker or one of its disks dies. Partitions have two replicas, and an operator has chosen some.
fn dead_replicas(rng: &mut Rng, common: Conditions) -> Plan {
    let dies_at_ms = STARTS_AT_MS + 1_000;
    let heal_after_ms = between(rng, 1_000, 2_500);
    let healed_at_ms = dies_at_ms + heal_after_ms + 12_000;

    let conditions = Conditions {
        partitions: 6,
        most_open: 100,
        records_per_s: Some(25),
        linger_ms: 40,
        seconds: (healed_at_ms - STARTS_AT_MS) / 1_000 + 1,
        expectations: Expectations { healed_at_ms: Some(healed_at_ms), ..USUAL.expectations },
        ..common
    };
    let mut plan = conditions.plan();
    plan.users.iter_mut().flat_map(UserPlan::topics_mut).for_each(|topic| topic.replicas = Some(2));

    let interval = pair("quipu.balancer.interval.ms", between(rng, 200, 600));
    set(&mut plan, [interval, pair("quipu.balancer.heal.after.ms", heal_after_ms)]);

    let server = rng.below(BROKERS as u64) as usize;
    let replicas = vec![server as i32 + 1, ((server + 1) % BROKERS) as i32 + 1];
    let pin = |partition| Task::Pin { topic: TOPIC.into(), partition, replicas: replicas.clone() };
    let tasks = (0..2).map(|partition| (STARTS_AT_MS, pin(partition))).collect();

    let does = Deeds::Balance(BalancerOperatorPlan { tasks });
    plan.users.push(UserPlan { drift_ppm: 0, off_ms: 0, does, login: None });

    let ms = healed_at_ms + 100 - dies_at_ms;
    let what = if rng.percent(50) {
        Fault::PowerLoss { server, down_ms: ms }
    } else {
        set(&mut plan, [pair("log.dirs", [0, 1].map(log_dirs::path).join(","))]);
        Fault::Volume { server, volume: 1, how: VolumeFault::Fails, ms }
    };
    plan.faults.push(FaultPlan { at_ms: dies_at_ms, what });
    plan
}

fn set<const N: usize>(plan: &mut Plan, configs: [(String, String); N]) {
    plan.servers.iter_mut().for_each(|server| server.configs.extend(configs.clone()));
}
