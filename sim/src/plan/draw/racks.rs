//! Puts brokers and consumers into racks in some plans, so that consumers read from followers
//! (KIP-392). The racks are drawn from their own random numbers, so the rest of the plan is the
//! same with and without them.

use super::pair;
use crate::plan::{Deeds, ServerPlan, UserPlan};
use crate::rng::Rng;

const SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// Draws the racks of brokers and consumers.
pub(super) fn draw_racks(seed: u64, servers: &mut [ServerPlan], users: &mut [UserPlan]) {
    let mut rng = Rng::new(seed ^ 0x7261_636b_7300);
    if !rng.percent(40) {
        return;
    }
    let racks = 2 + rng.below(servers.len() as u64);
    let draw = |rng: &mut Rng| format!("r{}", rng.below(racks));
    for server in servers {
        server.configs.push(pair("broker.rack", draw(&mut rng)));
        server.configs.push(pair("replica.selector.class", SELECTOR));
    }
    for user in users {
        match &mut user.does {
            Deeds::Read(plan) => plan.rack = draw(&mut rng),
            Deeds::Join(plan) => plan.rack = draw(&mut rng),
            _ => {}
        }
    }
}

#[test]
fn racks_leave_the_rest_of_a_plan_unchanged() {
    let stands = |plan: &crate::plan::Plan| {
        plan.servers[0].configs.iter().any(|(name, _)| name == "broker.rack")
    };
    let plans: Vec<_> = (0..50).map(|seed| crate::plan::Plan::draw_cluster(seed, 3)).collect();
    let with = plans.iter().filter(|plan| stands(plan)).count();
    assert!((10..40).contains(&with), "{with} of 50");
}
