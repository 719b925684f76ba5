//! Shapes a few narrow plans so that retention by size meets truncations: the leaders of a small log
//! are cut off one after the other, and lead again later. This is drawn from its own random numbers.

use super::outages::isolate_a_leader;
use super::set;
use crate::plan::Plan;
use crate::plan::fault::FaultPlan;
use crate::plan::load_bursts::between;
use crate::rng::Rng;

/// The percentage of the narrow plans of clusters that are shaped.
const PERCENT: u64 = 6;
/// The time of the first cut, in milliseconds.
const FIRST_CUT_MS: u64 = 1_500;
/// How long a cut outlasts the session of a broker, and then the pause, in milliseconds.
const MARGIN_MS: u64 = 400;

/// Shapes the plan of a cluster if its seed draws that. Returns whether it did.
pub(super) fn draw_retention_race(plan: &mut Plan) -> bool {
    let rng = &mut Rng::new(plan.seed ^ 0x7265_7461_696e);
    if !rng.percent(PERCENT) {
        return false;
    }

    let count = plan.servers.len();
    let segment_bytes = between(rng, 3_000, 12_000);
    let retention_bytes = segment_bytes / 2 + rng.below(segment_bytes);
    let topics = plan.users.iter_mut().flat_map(|user| user.topics_mut());
    for topic in topics.filter(|topic| topic.name == "t0") {
        set(&mut topic.configs, "internal.segment.bytes", segment_bytes);
        set(&mut topic.configs, "retention.bytes", retention_bytes);
    }

    let check_ms = between(rng, 50, 200);
    let session_ms = between(rng, 400, 600);
    for server in &mut plan.servers {
        set(&mut server.configs, "log.retention.check.interval.ms", check_ms);
        set(&mut server.configs, "broker.session.timeout.ms", session_ms);
        set(&mut server.configs, "broker.heartbeat.interval.ms", session_ms / 3);
    }

    let ms = session_ms + MARGIN_MS;
    for at_ms in (FIRST_CUT_MS..plan.load_ms - ms).step_by((ms + MARGIN_MS) as usize) {
        plan.faults.push(FaultPlan { at_ms, what: isolate_a_leader(count, ms) });
    }
    true
}
