//! Gives some plans three instances of the schema registry, with faults of their own.

use super::{draw_drift, pair};
use crate::plan::fault::{Fault, FaultPlan};
use crate::plan::load_bursts::between;
use crate::plan::{Deeds, Plan, UserPlan};
use crate::rng::Rng;
use crate::workload::schema_registrar::{INSTANCES, SchemaRegistrarPlan};

const REGISTRY_PERCENT: u64 = 8;
const DELETION_PERCENT: u64 = 30;
const NEWCOMER_PERCENT: u64 = 70;
const STATE_PARTITIONS: &str = "transaction.state.log.num.partitions";

/// Adds the instances. They have their own random numbers, so the rest of the plan does not change.
pub(crate) fn with_drawn_registry(mut plan: Plan) -> Plan {
    let rng = &mut Rng::new(plan.seed ^ 0x7363_6865_6d61);
    if plan.users.is_empty() || !rng.percent(REGISTRY_PERCENT) {
        return plan;
    }

    let every_ms = (plan.load_ms / between(rng, 20, 100)).max(20);
    let topic_configs = if rng.percent(60) { eager_compaction(rng) } else { Vec::new() };

    let slips = &mut Rng::new(plan.seed ^ 0x736c_6970);
    let has_deletion = slips.percent(DELETION_PERCENT);
    let starts_newcomer = slips.percent(NEWCOMER_PERCENT);

    for index in 0..INSTANCES {
        let user = plan.users.len();
        let own = SchemaRegistrarPlan {
            every_ms,
            topic_configs: topic_configs.clone(),
            deletes_topic: has_deletion && index == 0,
            starts_newcomer,
        };
        let does = Deeds::RegisterSchemas(own);

        plan.users.push(UserPlan { drift_ppm: draw_drift(rng), off_ms: 0, does, login: None });
        for _ in 0..rng.below(4) {
            let fault = draw_fault(rng, user, plan.servers.len());
            plan.faults.push(FaultPlan { at_ms: rng.below(plan.load_ms), what: fault });
        }
    }
    plan.faults.sort_by_key(|fault| fault.at_ms);

    if plan.config(STATE_PARTITIONS, 0) == 0 {
        plan.servers.iter_mut().for_each(|server| server.configs.push(pair(STATE_PARTITIONS, 1)));
    }
    plan
}

/// Returns configs with which compaction removes deleted schemas within a run.
fn eager_compaction(rng: &mut Rng) -> Vec<(String, String)> {
    vec![
        pair("internal.segment.bytes", between(rng, 1_500, 5_000)),
        pair("min.cleanable.dirty.ratio", "0.01"),
        pair("delete.retention.ms", between(rng, 100, 2_000)),
    ]
}

fn draw_fault(rng: &mut Rng, user: usize, servers: usize) -> Fault {
    let ms = between(rng, 10, 1_500);
    if rng.percent(60) {
        return Fault::KillUser { user, down_ms: ms };
    }

    let server = rng.below(servers as u64) as usize;
    let up = rng.percent(50);
    Fault::Cut { user, server, up, down: !up || rng.percent(50), ms }
}
