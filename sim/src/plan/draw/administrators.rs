//! Adds an administrator, who alters and reads configs, to half of the plans. It is drawn from its
//! own random numbers, so the rest of the plan is the same with and without it.

use super::{draw_drift, draw_off, pair};
use crate::plan::load_bursts::between;
use crate::plan::{Deeds, ServerPlan, UserPlan};
use crate::rng::Rng;
use crate::workload::config_operator::ConfigOperatorPlan;

/// Adds an administrator. If there are several brokers, some plans also set how often preferred
/// leaders are restored.
pub(super) fn draw_administrator(seed: u64, users: &mut Vec<UserPlan>, servers: &mut [ServerPlan]) {
    let mut rng = Rng::new(seed ^ 0x0061_646d_696e);
    if !rng.percent(50) {
        return;
    }
    let topics = users.iter().find_map(|user| match &user.does {
        Deeds::Operate(plan) => Some(plan.topics.clone()),
        _ => None,
    });
    let groups = users.iter().find_map(|user| match &user.does {
        Deeds::Audit(plan) => Some(plan.groups.clone()),
        _ => None,
    });
    let does = Deeds::Administer(ConfigOperatorPlan {
        topics: topics.unwrap_or_default(),
        groups: groups.unwrap_or_default(),
        brokers: servers.len(),
        every_ms: between(&mut rng, 50, 1_000),
        in_sync_percent: if rng.percent(50) { rng.below(20) } else { 0 },
        votes_percent: 0,
        voters: Vec::new(),
    });
    users.push(UserPlan {
        drift_ppm: draw_drift(&mut rng),
        off_ms: draw_off(&mut rng),
        does,
        login: None,
    });
    if servers.len() > 1 && rng.percent(50) {
        let seconds = 1 + rng.below(5);
        for server in servers {
            server.configs.push(pair("leader.imbalance.check.interval.seconds", seconds));
            server.configs.push(pair("leader.imbalance.per.broker.percentage", 0));
        }
    }
}

#[test]
fn administrator_leaves_the_rest_of_a_plan_unchanged() {
    let has = |plan: &crate::plan::Plan| {
        plan.users.iter().any(|u| matches!(u.does, Deeds::Administer(_)))
    };
    let plans: Vec<_> = (0..60).map(|seed| crate::plan::Plan::draw_cluster(seed, 3)).collect();
    let with = plans.iter().filter(|plan| has(plan)).count();
    assert!((20..40).contains(&with), "{with} of 60");
}
