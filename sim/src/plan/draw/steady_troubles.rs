//! Draws short plans in which one trouble lasts, and nothing else goes wrong: a link that needs
//! seconds for one batch, links that repeat messages, disks that are full or hang, a broker that is
//! cut off or misses a compaction, or a broker or disk that stays dead. So the plan can say what the
//! cluster must achieve meanwhile.

use super::guests::add_guests;
use super::{compaction, pair};
use crate::history::COMPACTED;
use crate::log_dirs;
use crate::plan::costs::Expectations;
use crate::plan::fault::{Fault, FaultPlan, Shape, VolumeFault};
use crate::plan::heavy_load::{BROKERS, Conditions, MB, STARTS_AT_MS, TOPIC, USUAL};
use crate::plan::load_bursts::between;
use crate::plan::{Deeds, Plan, UserPlan};
use crate::rng::Rng;
use crate::workload::balancer_operator::{BalancerOperatorPlan, Task};
use crate::workload::config_operator::ConfigOperatorPlan;
use crate::workload::topic_plan::TopicPlan;

/// So many records nearly fill a batch.
const RECORDS_IN_A_BATCH: u64 = 60;

/// Draws the plan of a seed for three brokers.
pub(crate) fn draw_steady_trouble(seed: u64) -> Plan {
    let rng = &mut Rng::new(seed ^ 0x7374_6561_6479);
    let common =
        Conditions { seed, round_trip_ms: rng.pick(&[2, 20]), operates_every_ms: 500, ..USUAL };

    let plan = match rng.below(9) {
        0 => thin_links(rng, common),
        1 => filling_disks(rng, common),
        2 => cut_off_broker(rng, common),
        3 => repeating_links(rng, common),
        4 => hanging_disk(rng, common),
        5 => disks_below_reserve(rng, common),
        6 => missed_compaction(rng, common),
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
    let mut plan = Conditions { partitions: 2, ..light_load(common, 4) }.plan();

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

/// All disks have less room than their reserve for a while. Nothing is written meanwhile, not even
/// metadata, so no write shows that the room is back.
fn disks_below_reserve(rng: &mut Rng, common: Conditions) -> Plan {
    let mut plan = Conditions { operates_every_ms: 0, ..light_load(common, 4) }.plan();

    let reserve = 10 * MB;
    set(&mut plan, [pair("quipu.disk.reserve.bytes", reserve)]);

    for server in 0..BROKERS {
        let what = Fault::Full { server, room: reserve / 2, ms: between(rng, 1_500, 2_500) };
        plan.faults.push(FaultPlan { at_ms: STARTS_AT_MS + 1_000, what });
    }
    plan
}

/// The disk of a leader hangs beyond the end of the load.
fn hanging_disk(rng: &mut Rng, common: Conditions) -> Plan {
    let mut plan = light_load(common, between(rng, 2, 8)).plan();

    let at_ms = STARTS_AT_MS + 1_000;
    let server = rng.below(BROKERS as u64) as usize;
    let what = Fault::Stall { server, ms: plan.load_ms - at_ms };
    plan.faults.push(FaultPlan { at_ms, what });

    // Costs promise how soon each disk answers.
    Plan { costs: None, ..plan }
}

/// A broker stays away for longer than tombstones are kept, but not so long that the others give it
/// up.
fn missed_compaction(rng: &mut Rng, common: Conditions) -> Plan {
    let mut plan = light_load(common, 6).plan();

    let configs = vec![
        pair("cleanup.policy", "compact"),
        pair("delete.retention.ms", between(rng, 1, 500)),
        pair("internal.segment.bytes", between(rng, 500, 2_000)),
        pair("min.cleanable.dirty.ratio", 0),
    ];
    let replicas = Some(BROKERS as i16);
    let topic = TopicPlan { name: COMPACTED.into(), partitions: 1, configs, replicas };
    if let Deeds::Operate(operator) = &mut plan.users[0].does {
        operator.topics.push(topic);
    }

    let clients = compaction::draw_clients(rng, vec![(COMPACTED.into(), 0)]);
    plan.users.extend(clients.map(|does| UserPlan { drift_ppm: 0, off_ms: 0, does, login: None }));
    set(&mut plan, [pair("log.cleaner.backoff.ms", between(rng, 20, 200))]);

    let what = Fault::Stop { server: rng.below(BROKERS as u64) as usize, down_ms: 3_500 };
    plan.faults.push(FaultPlan { at_ms: STARTS_AT_MS + 1_000, what });
    plan
}

/// A leader loses its links to the other brokers, in one direction or both, beyond the end of the
/// load. ACLs may change meanwhile.
fn cut_off_broker(rng: &mut Rng, common: Conditions) -> Plan {
    // The cut must outlast the broker's trust in its ACLs.
    let has_guests = rng.percent(70);
    let seconds = if has_guests { 10 } else { between(rng, 2, 8) };

    let mut plan = light_load(common, seconds).plan();
    if has_guests {
        add_guests(rng, &mut plan.servers, &mut plan.users);
    }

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
        expectations: Expectations { healed_at_ms: Some(healed_at_ms), ..USUAL.expectations },
        ..light_load(common, (healed_at_ms - STARTS_AT_MS) / 1_000 + 1)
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

/// Returns the conditions of a slow producer, for whom every broker leads.
fn light_load(common: Conditions, seconds: u64) -> Conditions {
    Conditions {
        partitions: 6,
        most_open: 100,
        records_per_s: Some(25),
        linger_ms: 40,
        seconds,
        ..common
    }
}

fn set<const N: usize>(plan: &mut Plan, configs: [(String, String); N]) {
    plan.servers.iter_mut().for_each(|server| server.configs.extend(configs.clone()));
}
