//! Draws the one long fault of a dense plan. A broker stays away while the others elect, move and
//! compact without it, and they have a fault of their own when it needs them to catch up.

use std::ops::Range;

use crate::plan::fault::{Blow, Fault, FaultPlan, Shape};
use crate::plan::load_bursts::{Tide, between};
use crate::plan::trigger::Trigger;
use crate::plan::{Deeds, Plan};
use crate::rng::Rng;

/// The shortest outage, in milliseconds. It exceeds the timeouts of a dense plan.
const SHORTEST_MS: u64 = 2_000;
/// The least time between the return of the broker and the end of the load, in milliseconds.
const RECOVERY_MS: u64 = 1_000;

/// Adds an outage to the plan of a cluster. Returns its time, which bursts must leave free.
pub(super) fn draw_outage(rng: &mut Rng, plan: &mut Plan) -> Range<u64> {
    let count = plan.servers.len();
    let absent = rng.below(count as u64) as usize;
    let at_ms = 1_500 + rng.below(1_500);
    let ms = between(rng, SHORTEST_MS, plan.load_ms - at_ms - RECOVERY_MS);
    let returns_ms = at_ms + ms;

    plan.faults.push(FaultPlan { at_ms, what: draw_absence(rng, absent, count, ms) });
    plan.tides.push(Tide { at_ms, ease: between(rng, 2, 4) });
    hurry_operator(rng, plan);

    if rng.percent(50) {
        let hindrance = draw_hindrance(rng, plan.load_ms - returns_ms - 1);

        for server in (0..count).filter(|server| *server != absent) {
            let what = hindrance.clone().rotated(server, count);
            plan.faults.push(FaultPlan { at_ms: returns_ms, what });
        }
    }
    at_ms..returns_ms
}

fn draw_absence(rng: &mut Rng, server: usize, count: usize, ms: u64) -> Fault {
    match rng.below(8) {
        0 => Fault::Stop { server, down_ms: ms },
        1 | 2 => Fault::Kill { server, down_ms: ms },
        3 => Fault::PowerLoss { server, down_ms: ms },
        4 => Fault::Pause { server, ms },
        5 => Fault::StrikeLeader { blow: rng.pick(&[Blow::Isolate, Blow::Mute, Blow::Deafen]), ms },
        _ => isolate_a_leader(count, ms),
    }
}

/// Cuts off the next broker that acknowledges records. Its clients stay, so its logs diverge.
pub(super) fn isolate_a_leader(count: usize, ms: u64) -> Fault {
    let ways = (1..count).flat_map(|other| [(0, other), (other, 0)]).collect();
    let what = Fault::Part { shape: Shape::Isolated, ways, flaps_ms: 0, ms };

    Fault::Triggered { on: Trigger::Acknowledgement, after_us: 0, what: Box::new(what) }
}

/// Draws a fault of the first broker's disk that leaves the broker running.
fn draw_hindrance(rng: &mut Rng, longest_ms: u64) -> Fault {
    let server = 0;
    let ms = between(rng, 500, 3_000).min(longest_ms);

    match rng.below(3) {
        0 => Fault::FailReads { server, one_in: between(rng, 1, 3), ms },
        1 => Fault::FailOpens { server, ms },
        _ => Fault::SlowDisk { server, times: between(rng, 10, 500), ms },
    }
}

/// Lets topics and replicas change several times during the outage.
fn hurry_operator(rng: &mut Rng, plan: &mut Plan) {
    if let Some(Deeds::Operate(operator)) = plan.users.first_mut().map(|user| &mut user.does) {
        operator.every_ms = between(rng, 200, 800);
    }
}
