//! AlterPartitionReassignments (KIP-455): an operator moves replicas.

use std::collections::BTreeSet;

use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::balancer::operator_moves;
use quipu_metadata::cluster::creation_limits::MAX_PARTITIONS;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::cluster::reassign::{Reassignment, reassign};
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::LogId;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    ReassignablePartitionResponse, ReassignableTopic, ReassignableTopicResponse,
};
use quipu_step::repeated_names;
use quipu_step::request_context::RequestContext;

use crate::ActiveController;

/// Partitions, each by its topic's name and its number.
pub type Named<'a> = BTreeSet<(&'a str, i32)>;

/// The partitions that a request names more than once, and those that are answered so far.
struct Names<'a> {
    twice: Named<'a>,
    seen: Named<'a>,
}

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
    let mut names = Names { twice: repeated_names::repeated(named), seen: Named::new() };
    let mut records = Vec::new();

    for topic in &request.topics {
        let results = reassign_topic(
            metadata,
            controller,
            context.step.now.mono,
            topic,
            factor_may_change,
            &mut names,
            &mut records,
        );

        response.responses.push(results);
    }

    let image = metadata.draft();
    let exclusions = operator_moves::exclusions(image, &records);
    records.extend(operator_moves::pin(image, accepted(image, &response)));
    records.extend(exclusions);

    controller.decide_and_answer(context, metadata, records, response.into());
}

pub(crate) fn error_fields(decided: Result<(), ApiError>) -> (ErrorCode, Option<String>) {
    decided.map_or_else(|(code, why)| (code, Some(why)), |()| (ErrorCode::NONE, None))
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

fn reassign_topic<'a>(
    metadata: &Metadata,
    controller: &ActiveController,
    now: Instant,
    topic: &'a ReassignableTopic,
    factor_may_change: bool,
    names: &mut Names<'a>,
    records: &mut Vec<MetadataRecord>,
) -> ReassignableTopicResponse {
    let mut results =
        ReassignableTopicResponse { name: topic.name.clone(), partitions: Vec::new() };
    let silent = controller.late_brokers(now);
    for asked in &topic.partitions {
        let named = (topic.name.as_str(), asked.partition_index);
        if !names.seen.insert(named) {
            continue;
        }

        let reassignment = Reassignment {
            topic: topic.name.clone(),
            partition: asked.partition_index,
            replicas: asked.replicas.clone(),
        };

        let decided = if names.twice.contains(&named) {
            Err((ErrorCode::INVALID_REQUEST, "The partition is named more than once.".into()))
        } else {
            reassign(&controller.view(metadata), &reassignment, factor_may_change, &silent)
                .map(|record| records.extend(record))
        };

        let (error_code, error_message) = error_fields(decided);
        results.partitions.push(ReassignablePartitionResponse {
            partition_index: asked.partition_index,
            error_code,
            error_message,
        });
    }

    results
}
