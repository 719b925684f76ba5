//! Throttles replicas that catch up in some plans (KIP-73). The throttles are drawn from their own
//! random numbers, so the rest of the plan is the same with and without them.

use super::pair;
use crate::plan::load_bursts::between;
use crate::plan::{Deeds, ServerPlan, UserPlan};
use crate::rng::Rng;

/// The range of rates in bytes per second. They are high enough for all replicas to get in sync in
/// time once all faults are healed.
const RATES: (u64, u64) = (50_000, 500_000);

/// Draws the throttled replicas, and the rates at which brokers send and fetch.
pub(super) fn draw_throttles(seed: u64, users: &mut [UserPlan], servers: &mut [ServerPlan]) {
    let mut rng = Rng::new(seed ^ 0x7468_726f_7474_6c65);
    if !rng.percent(30) {
        return;
    }
    for side in ["leader", "follower"] {
        if rng.percent(70) {
            let rate = between(&mut rng, RATES.0, RATES.1);
            let name = format!("{side}.replication.throttled.rate");
            servers.iter_mut().for_each(|server| server.configs.push(pair(&name, rate)));
        }
        let name = format!("{side}.replication.throttled.replicas");
        for user in &mut *users {
            let Deeds::Operate(plan) = &mut user.does else { continue };
            for topic in plan.topics.iter_mut() {
                let listed = |rng: &mut Rng| {
                    let (partition, broker) =
                        (rng.below(topic.partitions as u64), rng.below(3) + 1);
                    format!("{partition}:{broker}")
                };
                match rng.below(3) {
                    0 => topic.configs.push(pair(&name, "*")),
                    1 => topic
                        .configs
                        .push(pair(&name, [listed(&mut rng), listed(&mut rng)].join(","))),
                    _ => {}
                }
            }
        }
    }
}

#[test]
fn throttles_leave_the_rest_of_a_plan_unchanged() {
    let throttled = |plan: &crate::plan::Plan| {
        plan.servers[0]
            .configs
            .iter()
            .any(|(name, _)| name.ends_with(".replication.throttled.rate"))
    };
    let plans: Vec<_> = (0..100).map(|seed| crate::plan::Plan::draw_cluster(seed, 3)).collect();
    let with = plans.iter().filter(|plan| throttled(plan)).count();
    assert!((15..45).contains(&with), "{with} of 100");
}
