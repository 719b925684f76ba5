//! Adds processors with transactions, and a consumer of their committed records, to some plans.
//! They are drawn from their own random numbers, so the rest of the plan is the same with and
//! without them.

use super::compaction::compact_the_ledger;
use super::{draw_drift, draw_off, pair};
use crate::plan::{Deeds, ServerPlan, UserPlan};
use crate::rng::Rng;
use crate::workload::committed_reader::CommittedReaderPlan;
use crate::workload::topic_operator::TopicOperatorPlan;
use crate::workload::topic_plan::TopicPlan;
use crate::workload::transactional_processor::{COMPACTED_LEDGER, TransactionalProcessorPlan};

/// The topic that only transactions write to.
const TOPIC: &str = "ledger";

/// Adds processors, their topic, and a consumer with `read_committed`.
pub(super) fn draw_transactions(seed: u64, users: &mut Vec<UserPlan>, servers: &mut [ServerPlan]) {
    let mut rng = Rng::new(seed ^ 0x0074_786e);
    if !rng.percent(40) {
        return;
    }
    let partitions = 1 + rng.below(3) as i32;
    let replicas = (servers.len() > 1).then(|| 1 + rng.below(servers.len() as u64) as i16);
    let segment = pair("internal.segment.bytes", 500 + rng.below(20_000));
    let compaction = compact_the_ledger(seed);
    let name = if compaction.is_empty() { TOPIC } else { COMPACTED_LEDGER };
    let configs = [vec![segment], compaction].concat();
    let topic = TopicPlan { name: name.into(), partitions, configs, replicas };
    let mut deeds = vec![Deeds::Operate(TopicOperatorPlan {
        topics: vec![topic],
        every_ms: 0,
        trims_percent: 0,
        trimmed_topic: None,
        moves: None,
    })];
    deeds.extend(draw_processors(&mut rng, name, partitions));
    deeds.push(Deeds::ReadCommitted(CommittedReaderPlan {
        topic: (name.into(), partitions),
        partition_bytes: [1, 3_000, 1 << 20][rng.below(3) as usize],
        wait_ms: rng.below(1_000) as i32,
    }));
    for does in deeds {
        users.push(UserPlan {
            drift_ppm: draw_drift(&mut rng),
            off_ms: draw_off(&mut rng),
            does,
            login: None,
        });
    }
    let (shards, often) = (1 + rng.below(3), 200 + rng.below(3_000));
    let state_bytes = 1_000 + rng.below(20_000);
    for server in servers {
        server.configs.push(pair("transaction.state.log.num.partitions", shards));
        server.configs.push(pair("transaction.state.log.segment.bytes", state_bytes));
        server
            .configs
            .push(pair("transaction.abort.timed.out.transaction.cleanup.interval.ms", often));
    }
}

fn draw_processors(rng: &mut Rng, topic: &str, partitions: i32) -> Vec<Deeds> {
    // Processors with the same transactional id fence each other.
    let (share, count) = (rng.percent(40), 1 + rng.below(3));
    let processor = |nth: u64| {
        Deeds::Process(TransactionalProcessorPlan {
            id: format!("processor-{}", if share { 0 } else { nth }),
            topic: (topic.into(), partitions),
            every_ms: 20 + rng.below(300),
            timeout_ms: 1_000 + rng.below(10_000) as i32,
            aborts_percent: rng.below(40),
            stalls_percent: if rng.percent(30) { rng.below(10) } else { 0 },
            is_old: rng.percent(50),
        })
    };
    (0..count).map(processor).collect()
}

#[test]
fn transactions_leave_the_rest_of_a_plan_unchanged() {
    let has =
        |plan: &crate::plan::Plan| plan.users.iter().any(|u| matches!(u.does, Deeds::Process(_)));
    let plans: Vec<_> = (0..100).map(|seed| crate::plan::Plan::draw_cluster(seed, 3)).collect();
    let with = plans.iter().filter(|plan| has(plan)).count();
    assert!((25..55).contains(&with), "{with} of 100");
}
