//! Compacts logs in most plans: a topic with few keys, and cleaners that look for logs often.
//! Compaction is combined with retention, DeleteRecords, transactions, replicas that stay away,
//! slow cleaners, tiny buffers and small disks. All of it is drawn from its own random numbers, so
//! the rest of the plan is the same with and without it.

use super::compaction_races::Race;
use super::{draw_producer, pair};
use crate::history::COMPACTED;
use crate::plan::fault::{Fault, FaultPlan};
use crate::plan::load_bursts::between;
use crate::plan::{Deeds, ServerPlan, UserPlan};
use crate::rng::Rng;
use crate::workload::assigned_consumer::AssignedConsumerPlan;
use crate::workload::producer::ProducerPlan;
use crate::workload::topic_plan::TopicPlan;

/// The percentage of plans with compaction.
const PERCENT: u64 = 55;

/// Returns the random numbers of a plan with compaction.
fn rng_if_compacted(seed: u64) -> Option<Rng> {
    let mut rng = Rng::new(seed ^ 0x0063_6f6d_7061_6374);
    rng.percent(PERCENT).then_some(rng)
}

/// Draws the compacted topic, its producer and its consumer, the cleaners of the brokers, and
/// faults that disturb them.
pub(super) fn draw_compaction(
    seed: u64,
    load_ms: u64,
    users: &mut Vec<UserPlan>,
    servers: &mut [ServerPlan],
    faults: &mut Vec<FaultPlan>,
) {
    let Some(mut rng) = rng_if_compacted(seed) else { return };

    let race = Race::draw(seed, servers.len());
    let mut topic = draw_topic(&mut rng, servers.len());
    race.iter().for_each(|race| race.shape_topic(&mut topic));

    let partitions: Vec<(String, i32)> =
        (0..topic.partitions).map(|index| (COMPACTED.into(), index)).collect();
    let operator = users.iter_mut().find_map(|user| match &mut user.does {
        Deeds::Operate(plan) => Some(plan),
        _ => None,
    });
    let operator = operator.expect("every plan has an operator");
    operator.topics.push(topic);
    if rng.percent(20) {
        operator.every_ms = 500;
        operator.trims_percent = 30 + rng.below(60);
    }
    race.iter().for_each(|race| race.shape_operator(operator));

    users.extend(draw_clients(&mut rng, partitions).map(|does| UserPlan {
        drift_ppm: 0,
        off_ms: 0,
        does,
        login: None,
    }));

    let mut configs = draw_cleaner(&mut rng);
    race.iter().for_each(|race| race.shape_cleaner(&mut configs));
    servers.iter_mut().for_each(|server| server.configs.extend(configs.clone()));

    faults.extend(match race {
        Some(race) => race.faults(load_ms, servers.len()),
        None => draw_faults(&mut rng, load_ms, servers.len()),
    });
    faults.sort_by_key(|fault| fault.at_ms);
}

/// Returns the configs that compact the topic of the transactions, in most plans with compaction.
/// Otherwise there are none.
pub(super) fn compact_the_ledger(seed: u64) -> Vec<(String, String)> {
    let mut rng = Rng::new(seed ^ 0x6c65_6467_6572);
    if rng_if_compacted(seed).is_none() || !rng.percent(60) {
        return Vec::new();
    }

    vec![
        pair("cleanup.policy", "compact"),
        pair("min.cleanable.dirty.ratio", ["0", "0.3"][rng.below(2) as usize]),
        pair("delete.retention.ms", rng.below(2_000)),
    ]
}

fn draw_topic(rng: &mut Rng, brokers: usize) -> TopicPlan {
    // What consumers are promised is only checked if it exceeds the differences between the clocks,
    // a second or two.
    let is_long = brokers > 1 && rng.percent(40);
    let kept_ms = if is_long { 4_000 + rng.below(5_000) } else { between(rng, 1, 5_000) };
    let segment_bytes = 500 + rng.below(20_000);
    let mut configs = vec![
        pair("internal.segment.bytes", segment_bytes),
        pair("index.interval.bytes", 1 + rng.below(8_000)),
        pair("min.cleanable.dirty.ratio", ["0", "0.3", "0.5"][rng.below(3) as usize]),
        pair("delete.retention.ms", kept_ms),
    ];

    if rng.percent(35) {
        configs.push(pair("cleanup.policy", "compact,delete"));
        configs.push(pair("retention.bytes", between(rng, 10_000, 200_000)));
    } else {
        configs.push(pair("cleanup.policy", "compact"));
    }

    // Mostly, there is another replica that can stay away.
    let least = if rng.percent(85) { 2 } else { 1 };
    let replicas = (brokers > 1).then(|| (least + rng.below(brokers as u64 + 1 - least)) as i16);
    TopicPlan { name: COMPACTED.into(), partitions: 1 + rng.below(2) as i32, configs, replicas }
}

pub(super) fn draw_clients(rng: &mut Rng, partitions: Vec<(String, i32)>) -> [Deeds; 2] {
    let mut producer = draw_producer(rng, &partitions);
    // Only a deletion that was acknowledged for good can be judged.
    if rng.percent(70) {
        producer = ProducerPlan { acks: -1, ..producer };
    }

    let reader = AssignedConsumerPlan {
        partitions,
        // The consumer tells records from before a seek by their offset, which may be missing here.
        seeks_per_mille: 0,
        partition_bytes: [1, 3_000, 1 << 20][rng.below(3) as usize],
        wait_ms: rng.below(500) as i32,
        rack: String::new(),
    };
    [Deeds::Produce(producer), Deeds::Read(reader)]
}

fn draw_cleaner(rng: &mut Rng) -> Vec<(String, String)> {
    let mut configs = vec![
        pair("log.cleaner.backoff.ms", 20 + rng.below(2_000)),
        pair("log.cleaner.io.buffer.size", 1 + rng.below(30_000)),
        // This is for the topics of the coordinators.
        pair("log.cleaner.delete.retention.ms", 1_000 + rng.below(4_000)),
    ];

    if rng.percent(40) {
        configs.push(pair("log.cleaner.io.max.bytes.per.second", between(rng, 50_000, 1_000_000)));
    }
    if rng.percent(30) {
        configs.push(pair("log.cleaner.dedupe.buffer.size", rng.below(4_000)));
    }
    if rng.percent(60) {
        configs.push(pair("quipu.cleaner.replica.timeout.ms", between(rng, 1, 4_000)));
    }
    configs
}

/// Draws a broker that stays away while the others compact, a disk with room for a few segments,
/// and a slow cleaner.
fn draw_faults(rng: &mut Rng, load_ms: u64, brokers: usize) -> Vec<FaultPlan> {
    let mut faults = Vec::new();

    if brokers > 1 && rng.percent(50) {
        let server = rng.below(brokers as u64) as usize;
        let down_ms = 3_000 + rng.below(9_000);
        let what = match rng.below(3) {
            0 => Fault::Stop { server, down_ms },
            1 => Fault::Kill { server, down_ms },
            _ => Fault::Pause { server, ms: down_ms },
        };
        faults.push(FaultPlan { at_ms: load_ms / 4 + rng.below(load_ms / 4), what });
    }

    if rng.percent(15) {
        let server = rng.below(brokers as u64) as usize;
        let what =
            Fault::Full { server, room: between(rng, 10_000, 300_000), ms: 500 + rng.below(3_000) };
        faults.push(FaultPlan { at_ms: load_ms / 4 + rng.below(load_ms / 2), what });
    }

    if rng.percent(40) {
        let server = rng.below(brokers as u64) as usize;
        let step_ms = between(rng, 5, 200);
        let what = Fault::SlowCleaner { server, step_ms, merge_ms: 0, ms: load_ms * 3 / 4 };
        faults.push(FaultPlan { at_ms: load_ms / 8, what });
    }
    faults
}

#[test]
fn about_half_of_the_plans_have_a_compacted_topic() {
    let compacts =
        |plan: &crate::plan::Plan| plan.partitions().iter().any(|(topic, _)| topic == COMPACTED);
    let alone = (0..100).map(crate::plan::Plan::draw).filter(compacts).count();
    let several =
        (0..100).map(|seed| crate::plan::Plan::draw_cluster(seed, 3)).filter(compacts).count();
    assert!(
        (40..70).contains(&alone) && (40..70).contains(&several),
        "{alone} and {several} of 100"
    );
}
