//! Gives some plans the timeouts, segments and internal topics that users have by default.

use super::super::limits::Limits;
use super::super::{Plan, UserPlan, as_many_as_ever};
use crate::rng::Rng;

/// The percentage of such plans. Their 50 partitions of each internal topic make them expensive.
const DEFAULTS_PERCENT: u64 = 3;

/// The beginnings of the configs that are left out. The others name the brokers, switch features on,
/// or admit the simulated clients.
const TUNING: [&str; 11] = [
    "broker.heartbeat.",
    "broker.session.",
    "controller.quorum.",
    "log.flush.",
    "metadata.log.",
    "offsets.topic.",
    "quipu.hot.tail.",
    "replica.fetch.",
    "replica.lag.",
    "share.coordinator.state.topic.",
    "transaction.state.log.",
];

/// Returns the plan, sometimes with default configs.
pub(crate) fn with_drawn_defaults(mut plan: Plan) -> Plan {
    if !Rng::new(plan.seed ^ 0x6465_6661_756c_7473).percent(DEFAULTS_PERCENT) {
        return plan;
    }

    for server in &mut plan.servers {
        server.configs.retain(|(name, _)| !TUNING.iter().any(|start| name.starts_with(start)));
        server.limits = Limits::default();
        server.batches_at_once = as_many_as_ever();
    }

    for topic in plan.users.iter_mut().flat_map(UserPlan::topics_mut) {
        topic.configs.retain(|(name, _)| name != "internal.segment.bytes");
    }

    plan
}
