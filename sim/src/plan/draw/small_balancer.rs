//! Switches the balancer on in clusters of three or five, beside whatever else their plans have.

use super::super::{Deeds, Plan, UserPlan};
use super::pair;
use crate::plan::load_bursts::between;
use crate::rng::Rng;
use crate::workload::balancer_operator::{BalancerOperatorPlan, Task};

/// The percentage of clusters with a balancer.
const BALANCER_PERCENT: u64 = 45;

/// Returns the plan, often with a balancer that heals within an outage.
pub(crate) fn with_drawn_balancer(mut plan: Plan) -> Plan {
    let rng = &mut Rng::new(plan.seed ^ 0x6261_6c61_6e63_6572);

    if plan.servers.len() == 1 || !rng.percent(BALANCER_PERCENT) {
        return plan;
    }

    let configs = [
        pair(
            "quipu.balancer.interval.ms",
            between(rng, 150, 500).max(plan.load_ms / 100).min(5_000),
        ),
        pair("quipu.balancer.heal.after.ms", between(rng, 1_000, 8_000)),
        pair("quipu.balancer.moves.per.broker", between(rng, 1, 6)),
    ];

    plan.servers.iter_mut().for_each(|server| server.configs.extend(configs.clone()));

    if rng.percent(50) {
        draw_exclusion(&mut plan, rng);
    }

    plan
}

/// Adds an operator who begins to drain or maintain a broker, and may change their mind.
fn draw_exclusion(plan: &mut Plan, rng: &mut Rng) {
    let id = 1 + rng.below(plan.servers.len() as u64);
    let verb = rng.pick(&["drain", "drain", "maintain"]);
    let mut at_ms = between(rng, plan.load_ms / 3, plan.load_ms);
    let mut tasks = vec![(at_ms, Task::Command(format!("{verb} {id}")))];

    while rng.percent(50) {
        at_ms += between(rng, 1, 3_000);
        tasks.push((at_ms, Task::Command(format!("{} {id}", rng.pick(&[verb, "include"])))));
    }

    let does = Deeds::Balance(BalancerOperatorPlan { tasks });

    plan.users.push(UserPlan { drift_ppm: 0, off_ms: 0, does, login: None });
}
