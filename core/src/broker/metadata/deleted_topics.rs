//! Removing what this broker has of a deleted topic: its logs, and the offsets and progress of
//! groups.

use crate::broker::coordinators::state_topic::StateTopic;
use crate::broker::coordinators::{groups, share_state};
use crate::broker::partitions::{log_removal, roles};
use crate::broker::parts::Parts;
use crate::broker::step_context::StepContext;
use crate::ids::TopicId;

pub(super) fn remove_topic(
    parts: &mut Parts,
    step: &mut StepContext,
    id: TopicId,
    name: Option<String>,
) {
    let proof = log_removal::prove_deleted(parts.metadata.image(), id);
    for log in parts.logs.logs_of(id) {
        roles::remove_log(parts, step, log, proof.clone(), "the topic has been deleted");
    }

    if let Some(name) = &name {
        parts.logs.forgotten.topic_deleted(name, parts.metadata.image().next_producer_id());
    }
    parts.logs.counters.produced.remove(&id);
    parts.controller.forget_topic(id);
    if parts.metadata.topic_configs.remove(&id).is_some() {
        parts.metadata.rules_stale = true;
    }

    // A coordinator need not have a replica of the topic. The same decision may have deleted
    // its own topic, too.
    if let Some(name) =
        name.filter(|_| parts.metadata.shard_log(StateTopic::GroupOffsets, 0).is_some())
    {
        groups::group_topic_deleted(parts, step, &name);
    }

    if parts
        .metadata
        .shard_log(StateTopic::ShareState, 0)
        .is_some_and(|log| !parts.logs.logs_of(log.topic).is_empty())
    {
        share_state::prune_share_state(parts, step, None);
    }
}
