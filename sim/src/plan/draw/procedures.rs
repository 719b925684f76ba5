//! Adds operators who follow a procedure of the manual: maintenance, changes of disks, and the abort
//! of a transaction. They are drawn last and from their own random numbers, so the other clients
//! and the faults are the same with and without them.

use crate::plan::load_bursts::between;
use crate::plan::{Deeds, Plan, UserPlan};
use crate::rng::Rng;
use crate::workload::disk_operator::{DiskOperatorPlan, Slip};
use crate::workload::maintainer::MaintainerPlan;
use crate::workload::transaction_aborter::TransactionAborterPlan;

/// The percentage of clusters with a balancer whose brokers are maintained in turn.
const MAINTENANCE_PERCENT: u64 = 25;
/// The percentage of plans with several disks in which one is added and removed.
const DISKS_PERCENT: u64 = 20;
/// The percentage of plans with transactions in which an operator tries to abort them.
const ABORT_PERCENT: u64 = 30;
/// The percentage of the short ones among them in which transactions are as quick as the command.
const ABORT_RACE_PERCENT: u64 = 50;
/// The longest load of such a plan, in milliseconds.
const ABORT_RACE_LOAD_MS: u64 = 6_000;

/// Returns the plan with the operators that its features allow.
pub(crate) fn with_drawn_procedures(mut plan: Plan) -> Plan {
    let rng = &mut Rng::new(plan.seed ^ 0x7072_6f63_6564);
    let operators = [
        draw_maintenance(&plan, rng).filter(|_| rng.percent(MAINTENANCE_PERCENT)),
        draw_disk_changes(&plan, rng).filter(|_| rng.percent(DISKS_PERCENT)),
        draw_aborts(&plan, rng).filter(|_| rng.percent(ABORT_PERCENT)),
    ];

    for does in operators.into_iter().flatten() {
        plan.users.push(UserPlan { drift_ppm: 0, off_ms: 0, does, login: None });
    }

    let has_aborts = plan.has_user(|does| matches!(does, Deeds::Abort(_)));
    if has_aborts && plan.load_ms <= ABORT_RACE_LOAD_MS && rng.percent(ABORT_RACE_PERCENT) {
        race_aborts(&mut plan, between(rng, 3, 10));
    }
    plan
}

/// Lets one transaction end and the next begin while the operator asks their coordinator.
fn race_aborts(plan: &mut Plan, every_ms: u64) {
    for user in &mut plan.users {
        match &mut user.does {
            Deeds::Process(processor) => processor.every_ms = every_ms,
            Deeds::Abort(aborter) => aborter.every_ms = every_ms,
            _ => {}
        }
    }
}

fn draw_maintenance(plan: &Plan, rng: &mut Rng) -> Option<Deeds> {
    // The end of a maintenance would also end the drain on which these operators wait.
    let removes_broker =
        plan.has_user(|does| matches!(does, Deeds::Replace(_) | Deeds::Decommission(_)));
    if !plan.has_balancer() || removes_broker {
        return None;
    }

    let mut brokers = Vec::from_iter(1..=plan.servers.len() as i32);
    brokers.rotate_left(rng.below(plan.servers.len() as u64) as usize);

    Some(Deeds::Maintain(MaintainerPlan {
        brokers,
        at_ms: between(rng, plan.load_ms / 10, plan.load_ms / 2),
        down_ms: between(rng, 10, 4_000),
        forgets_end: rng.percent(20),
    }))
}

fn draw_disk_changes(plan: &Plan, rng: &mut Rng) -> Option<Deeds> {
    let server = rng.below(plan.servers.len() as u64) as usize;
    let (_, dirs) = plan.servers[server].configs.iter().find(|(name, _)| name == "log.dirs")?;

    Some(Deeds::ChangeDisks(DiskOperatorPlan {
        broker: server as i32 + 1,
        volume: dirs.matches(',').count() as u32,
        is_new: rng.percent(40),
        pause_ms: between(rng, plan.load_ms / 10, plan.load_ms / 2),
        down_ms: between(rng, 10, 500),
        slip: rng.pick(&[None, None, Some(Slip::NoMoves), Some(Slip::KeepsCordon)]),
    }))
}

fn draw_aborts(plan: &Plan, rng: &mut Rng) -> Option<Deeds> {
    let topic = plan.users.iter().find_map(|user| match &user.does {
        Deeds::Process(processor) => Some(processor.topic.clone()),
        _ => None,
    })?;
    let every_ms = between(rng, plan.load_ms / 200, plan.load_ms / 20);

    Some(Deeds::Abort(TransactionAborterPlan { topic, every_ms }))
}
