//! Gives some plans a client that pipelines its reads, and tunes its fetches for throughput.

use crate::plan::{Deeds, Plan, UserPlan};
use crate::rng::Rng;
use crate::workload::lag_watcher::LagWatcherPlan;

const WATCHED_PERCENT: u64 = 8;

/// Adds the client. It has its own random numbers, so the rest of the plan does not change.
pub(crate) fn with_drawn_lag_watcher(mut plan: Plan) -> Plan {
    let rng = &mut Rng::new(plan.seed ^ 0x7761_7463_6865);
    let partitions = plan.partitions();
    if partitions.is_empty() || !rng.percent(WATCHED_PERCENT) {
        return plan;
    }

    let (topic, partition) = partitions[rng.below(partitions.len() as u64) as usize].clone();
    let every_ms = (plan.load_ms / 50).max(50);
    let does = Deeds::WatchLag(LagWatcherPlan { topic, partition, every_ms });

    plan.users.push(UserPlan { drift_ppm: 0, off_ms: 0, does, login: None });
    plan
}
