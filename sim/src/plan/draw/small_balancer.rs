//! Switches the balancer on in clusters of three or five, beside whatever else their plans have, and
//! adds operators who drain, maintain or decommission a broker.

use super::super::{Deeds, Plan, UserPlan};
use super::operators::needs_the_voters;
use super::pair;
use crate::plan::load_bursts::between;
use crate::rng::Rng;
use crate::workload::balancer_operator::{BalancerOperatorPlan, Task};
use crate::workload::decommissioner::DecommissionPlan;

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

    // An operator who replaces a broker needs the new one.
    if plan.has_user(|does| matches!(does, Deeds::Replace(_))) {
        return plan;
    }

    // Three brokers can seldom do without one.
    let decommission_percent = if plan.servers.len() > 3 { 50 } else { 10 };
    let keeps_voters = plan.faults.iter().any(|fault| needs_the_voters(&fault.what));

    if rng.percent(decommission_percent) && !keeps_voters {
        draw_decommission(&mut plan, rng);
    } else if rng.percent(50) {
        draw_exclusion(&mut plan, rng);
    } else {
        return plan;
    }

    spare_one_broker(&mut plan);
    plan
}

/// Lets the internal topics do without a drained broker. They wait for a configured factor.
fn spare_one_broker(plan: &mut Plan) {
    let others = plan.servers.len() - 1;

    for (name, value) in plan.servers.iter_mut().flat_map(|server| &mut server.configs) {
        if let Some(factor) = value.parse::<usize>().ok().filter(|_| name.ends_with(".factor")) {
            *value = factor.min(others).to_string();
        }
    }
}

/// Adds an operator who takes a broker out of the cluster. The topics leave room for that.
fn draw_decommission(plan: &mut Plan, rng: &mut Rng) {
    let count = plan.servers.len();
    let does = Deeds::Decommission(DecommissionPlan {
        broker: 1 + rng.below(count as u64) as i32,
        at_ms: between(rng, plan.load_ms / 10, plan.load_ms),
        discards_disk: rng.percent(50) && !plan.faults.iter().any(|it| it.what.loses_data()),
    });

    for topic in plan.users.iter_mut().flat_map(UserPlan::topics_mut) {
        topic.replicas = topic.replicas.map(|replicas| replicas.min(count as i16 - 1));
    }
    plan.users.push(UserPlan { drift_ppm: 0, off_ms: 0, does, login: None });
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
