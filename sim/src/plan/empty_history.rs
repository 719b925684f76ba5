//! What a plan says of its history before the run.

use super::Plan;
use crate::history::History;
use crate::workload::topic_plan::TopicPlan;

/// Creates the history of a run, with what is known from the plan.
pub(crate) fn history_of(plan: &Plan) -> History {
    let several = plan.servers.len() > 1;
    let keeps =
        |topic: &&TopicPlan| topic.configs.iter().all(|(name, _)| !name.starts_with("retention."));
    let name = |topic: &TopicPlan| topic.name.clone();

    History {
        offsets_kept_us: offsets_kept(plan),
        several,
        keeps: plan.topics().filter(keeps).map(name).collect(),
        missing_topics: plan.topics().map(name).collect(),
        has_bucket: plan.bucket.is_some(),
        ..History::default()
    }
}

/// Returns after how many microseconds of true time offsets of an empty group may expire at the
/// earliest, by the fastest clock.
fn offsets_kept(plan: &Plan) -> u64 {
    plan.config("offsets.retention.minutes", 10_080) as u64 * 60_000_000 / 100 * 94
}
