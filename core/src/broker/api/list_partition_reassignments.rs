//! ListPartitionReassignments (KIP-455): the moves of replicas that are in progress.

use std::collections::BTreeSet;

use quipu_metadata::Metadata;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_metadata::cluster::reassign::under_way;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use quipu_step::request_context::RequestContext;

/// Handles ListPartitionReassignments: returns the committed reassignments that are in
/// progress. Skips partitions that do not exist.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    request: &ListPartitionReassignmentsRequest,
) {
    let named: Option<BTreeSet<(&str, i32)>> = request.topics.as_ref().map(|topics| {
        topics
            .iter()
            .flat_map(|t| t.partition_indexes.iter().map(|p| (t.name.as_str(), *p)))
            .collect()
    });

    let ids = |list: &[BrokerId]| list.iter().map(|b| b.0).collect();
    let mut topics: Vec<OngoingTopicReassignment> = Vec::new();
    for (topic, partition, state) in under_way(metadata.image()) {
        if named.as_ref().is_some_and(|named| !named.contains(&(topic.name.as_str(), partition))) {
            continue;
        }

        if topics.last().is_none_or(|last| last.name != topic.name) {
            topics.push(OngoingTopicReassignment {
                name: topic.name.clone(),
                partitions: Vec::new(),
            });
        }

        let last = topics.last_mut().expect("a topic was begun");
        last.partitions.push(OngoingPartitionReassignment {
            partition_index: partition,
            replicas: ids(&state.replicas),
            adding_replicas: ids(&new_replicas(state)),
            removing_replicas: ids(&state.removing),
        });
    }

    context.reply(
        metadata,
        ListPartitionReassignmentsResponse { topics, ..Default::default() }.into(),
    );
}

/// Returns the added replicas that are still wanted. Those of a cancelled reassignment are only
/// shown as being removed.
fn new_replicas(state: &PartitionState) -> Vec<BrokerId> {
    state.adding.iter().copied().filter(|id| !state.removing.contains(id)).collect()
}
