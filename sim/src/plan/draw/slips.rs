//! Shapes a few narrow plans by a slip that must cost no record. This is drawn from its own random
//! numbers.

use quipu_protocol::time::DAY_MS;

use super::set;
use crate::plan::fault::{Fault, FaultPlan};
use crate::plan::load_bursts::between;
use crate::plan::mistake::Mistake;
use crate::plan::{Deeds, Plan};
use crate::rng::Rng;

/// The percentage of the narrow plans with each kind of slip.
const PERCENT: u64 = 5;
/// An error of a clock that is greater than the default retention.
const MONTH_MS: i64 = 30 * DAY_MS;

/// Shapes a plan if its seed draws that.
pub(super) fn draw_slip(plan: &mut Plan) {
    let rng = &mut Rng::new(plan.seed ^ 0x736c_6970);
    let at_ms = between(rng, plan.load_ms / 4, plan.load_ms / 2);
    let is_alone = plan.servers.len() == 1;

    match rng.below(100) / PERCENT {
        0 => replay_old_records(plan),
        1 if is_alone => {
            replace_faults(plan, at_ms, Fault::Jump { server: 0, by_ms: MONTH_MS });
            check_retention_often(plan);
            *plan = plan.clone().with_writable_dead_letters();
        }
        2 if is_alone => {
            let ms = between(rng, plan.load_ms / 4, plan.load_ms / 2 - 100);
            let copy = Mistake::CopyInTwoPasses { server: 0, ms, down_ms: between(rng, 10, 300) };

            replace_faults(plan, at_ms, Fault::Mistake(copy));
        }
        _ => {}
    }
}

/// Lets the producers write last month's timestamps.
fn replay_old_records(plan: &mut Plan) {
    for user in plan.users.iter_mut().filter(|user| matches!(user.does, Deeds::Produce(_))) {
        user.off_ms -= MONTH_MS;
    }
    check_retention_often(plan);
}

fn check_retention_often(plan: &mut Plan) {
    for server in &mut plan.servers {
        set(&mut server.configs, "log.retention.check.interval.ms", 300);
    }
}

/// Adds a fault, and leaves out those that could take what the broker has stored about it.
fn replace_faults(plan: &mut Plan, at_ms: u64, what: Fault) {
    plan.faults.retain(|fault| {
        matches!(
            fault.what,
            Fault::Stop { .. }
                | Fault::Pause { .. }
                | Fault::Cut { .. }
                | Fault::Reset { .. }
                | Fault::KillUser { .. }
        )
    });
    plan.faults.push(FaultPlan { at_ms, what });
}
