//! DeleteTopics: the deletion of topics, by name or by id.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::TopicId;
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::delete_topics::{
    DeletableTopicResult, DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse,
};
use quipu_step::repeated_names;
use quipu_step::request_context::RequestContext;

use crate::ActiveController;

/// Handles DeleteTopics.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    request: DeleteTopicsRequest,
) {
    let found: Vec<_> =
        request.topics.iter().map(|asked| decide_deletion(metadata, asked)).collect();
    let twice = repeated_names::repeated(found.iter().flatten().map(|(_, id)| *id));
    let mut records = Vec::new();
    let mut response = DeleteTopicsResponse::default();

    for (asked, found) in request.topics.into_iter().zip(found) {
        response.responses.push(
            match found.and_then(|f| {
                if twice.contains(&f.1) { Err(repeated_names::named_twice()) } else { Ok(f) }
            }) {
                Ok((name, topic_id)) => {
                    records.push(MetadataRecord::TopicDeleted { id: topic_id });
                    DeletableTopicResult { name: Some(name), topic_id, ..Default::default() }
                }
                Err((error_code, why)) => DeletableTopicResult {
                    name: asked.name,
                    topic_id: asked.topic_id,
                    error_code,
                    error_message: Some(why),
                },
            },
        );
    }

    controller.decide_and_answer(context, metadata, records, response.into());
}

fn decide_deletion(
    metadata: &Metadata,
    asked: &DeleteTopicState,
) -> Result<(String, TopicId), ApiError> {
    if !metadata.config().delete_topics {
        return Err((
            ErrorCode::TOPIC_DELETION_DISABLED,
            "Topic deletion is disabled (delete.topic.enable).".into(),
        ));
    }

    let image = metadata.draft();
    let topic = match (&asked.name, asked.topic_id.is_zero()) {
        (Some(name), true) => image.topic(name).ok_or_else(|| {
            (
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                format!("There is no topic '{}'.", quoted(name)),
            )
        }),
        (None, false) => image.topic_by_id(asked.topic_id).ok_or_else(|| {
            (ErrorCode::UNKNOWN_TOPIC_ID, format!("There is no topic with id {}.", asked.topic_id))
        }),
        _ => Err((
            ErrorCode::INVALID_REQUEST,
            "Either the name or the id of a topic is needed, not both.".into(),
        )),
    }?;

    Ok((topic.name.clone(), topic.id))
}
