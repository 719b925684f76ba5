//! AlterPartitionReassignments (KIP-455): an operator moves replicas.

use std::collections::BTreeSet;

use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::split_result;
use quipu_metadata::cluster::balancer::operator_moves;
use quipu_metadata::cluster::creation_limits::MAX_PARTITIONS;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::cluster::reassign::{Reassignment, reassign};
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::{LogId, TopicId};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    ReassignablePartitionResponse, ReassignableTopic, ReassignableTopicResponse,
};
use quipu_step::repeated_names;
use quipu_step::request_context::RequestContext;

use crate::ActiveController;

/// Handles AlterPartitionReassignments (KIP-455; Kafka:
/// `ReplicationControlManager.alterPartitionReassignments`). Each partition is decided
/// separately. A partition that is named twice is refused, since it is unclear which entry
/// counts.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    request: AlterPartitionReassignmentsRequest,
) {
    let factor_may_change = request.allow_replication_factor_change;
    let mut response = AlterPartitionReassignmentsResponse {
        allow_replication_factor_change: factor_may_change,
        ..Default::default()
    };
    if request.topics.iter().map(|t| t.partitions.len()).sum::<usize>() > MAX_PARTITIONS {
        let why = format!("A request moves {MAX_PARTITIONS} partitions at most.");
        (response.error_code, response.error_message) = (ErrorCode::POLICY_VIOLATION, Some(why));
        return context.reply(metadata, response.into());
    }

    let named = request.topics.iter();
    let named =
        named.flat_map(|t| t.partitions.iter().map(|p| (t.name.as_str(), p.partition_index)));
    let twice = repeated_names::repeated(named);
    let silent = controller.late_brokers(context.step.now.mono);
    let mut seen = BTreeSet::new();
    let mut records = Vec::new();
    let mut shrunk = BTreeSet::new();

    for ReassignableTopic { name, partitions } in &request.topics {
        let mut results = ReassignableTopicResponse { name: name.clone(), partitions: Vec::new() };

        for asked in partitions.iter().filter(|it| seen.insert((name, it.partition_index))) {
            let partition_index = asked.partition_index;
            let reassignment = Reassignment {
                topic: name.clone(),
                partition: partition_index,
                replicas: asked.replicas.clone(),
            };

            let decided = if twice.contains(&(name.as_str(), partition_index)) {
                Err((ErrorCode::INVALID_REQUEST, "The partition is named more than once.".into()))
            } else {
                reassign(&controller.view(metadata), &reassignment, factor_may_change, &silent)
            };

            let (record, error_code, error_message) = split_result(decided);
            if record.is_some() {
                shrunk.extend(stops_growing(metadata.draft(), &reassignment));
            }
            records.extend(record);
            results.partitions.push(ReassignablePartitionResponse {
                partition_index,
                error_code,
                error_message,
            });
        }
        response.responses.push(results);
    }

    let image = metadata.draft();
    let exclusions = operator_moves::exclusions(image, &records);
    records.extend(operator_moves::pin(image, accepted(image, &response)));
    records.extend(exclusions);
    records.extend(shrunk.into_iter().map(|topic| MetadataRecord::Regrown(Some(topic))));

    controller.decide_and_answer(context, metadata, records, response.into());
}

/// Returns the topic if it was to get more replicas, and the operator takes some away.
fn stops_growing(image: &MetadataImage, asked: &Reassignment) -> Option<TopicId> {
    let topic = image.topic(&asked.topic)?.id;
    let state = image.partition(LogId { topic, partition: asked.partition })?;
    let kept = asked.replicas.as_ref().map_or(state.settled_replicas(), Vec::len);

    let is_growing = image.safeguards().regrowth.factors.contains_key(&topic);
    (is_growing && kept < state.target_replicas().len()).then_some(topic)
}

/// Returns the partitions whose reassignments were accepted.
fn accepted(image: &MetadataImage, response: &AlterPartitionReassignmentsResponse) -> Vec<LogId> {
    let topics = response.responses.iter().filter_map(|it| Some((image.topic(&it.name)?.id, it)));
    let logs = topics.flat_map(|(topic, results)| {
        let accepted = results.partitions.iter().filter(|it| it.error_code.is_none());
        accepted.map(move |it| LogId { topic, partition: it.partition_index })
    });

    logs.collect()
}
