//! CreatePartitions: more partitions for topics.

use quipu_base::topic_names;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::{ApiError, split_result};
use quipu_metadata::cluster::creation_limits::Additions;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
    CreatePartitionsTopicResult,
};
use quipu_step::repeated_names;
use quipu_step::request_context::RequestContext;

use crate::{ActiveController, NodeView, topic_creation};

/// Handles CreatePartitions.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    mut request: CreatePartitionsRequest,
) {
    let twice = repeated_names::repeated(request.topics.iter().map(|t| t.name.clone()));
    repeated_names::keep_first(&mut request.topics, |t| t.name.clone());
    let mut additions = topic_creation::additions(metadata, node);
    let mut response = CreatePartitionsResponse::default();

    for asked in request.topics {
        let decided = if twice.contains(&asked.name) {
            Err(repeated_names::named_twice())
        } else {
            decide_growth(metadata, &asked, &mut additions)
        };

        let ((), error_code, error_message) = split_result(decided);
        response.results.push(CreatePartitionsTopicResult {
            name: asked.name,
            error_code,
            error_message,
        });
    }

    let records = if request.validate_only { Vec::new() } else { additions.into_records() };
    controller.decide_and_answer(context, metadata, records, response.into());
}

fn decide_growth(
    metadata: &Metadata,
    asked: &CreatePartitionsTopic,
    additions: &mut Additions,
) -> Result<(), ApiError> {
    let unknown = || {
        (
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            "This server does not host this topic-partition.".to_owned(),
        )
    };

    let topic = metadata.draft().topic(&asked.name).ok_or_else(unknown)?;
    if topic_names::stores_state(&topic.name, &topic.configs) {
        // The partition of a group depends on the number of partitions.
        let why = format!(
            "The number of partitions of {} cannot change while it stores groups.",
            asked.name
        );
        return Err((ErrorCode::INVALID_PARTITIONS, why));
    }

    let given: Option<Vec<Vec<i32>>> =
        asked.assignments.as_ref().map(|list| list.iter().map(|a| a.broker_ids.clone()).collect());
    additions.grow(metadata.draft(), topic, asked.count, given.as_deref()).map(|_| ())
}
