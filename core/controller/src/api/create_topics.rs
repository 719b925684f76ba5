//! CreateTopics: new topics, with their configs and replicas.

use quipu_base::config::describe::show_default;
use quipu_base::config::topic_defaults::MIN_ISR;
use quipu_base::config::{describe_topic, validate_overrides, validate_tiering_change};
use quipu_base::topic_names::{SHARE_STATE, SHARE_STATE_CONFIGS};
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::creation_limits::Additions;
use quipu_metadata::cluster::default_replicas::BY_CLUSTER_SIZE;
use quipu_metadata::cluster::image::Configs;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::topics::NewTopic;
use quipu_protocol::ids::TopicId;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::create_topics::{
    CreatableTopic, CreatableTopicConfigs, CreatableTopicResult, CreateTopicsRequest,
    CreateTopicsResponse,
};
use quipu_step::repeated_names;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;

use crate::{ActiveController, NodeView, topic_creation};

/// Handles CreateTopics.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    mut request: CreateTopicsRequest,
) {
    let twice = repeated_names::repeated(request.topics.iter().map(|t| t.name.clone()));
    repeated_names::keep_first(&mut request.topics, |t| t.name.clone());
    let mut additions = topic_creation::additions(metadata, node);
    let mut response = CreateTopicsResponse::default();

    for topic in &request.topics {
        let decided = if twice.contains(&topic.name) {
            Err(repeated_names::named_twice())
        } else {
            decide_topic(metadata, context.step, topic, &mut additions)
        };
        response.topics.push(created(metadata, &topic.name, decided, request.validate_only));
    }

    let records = if request.validate_only { Vec::new() } else { additions.into_records() };
    controller.decide_and_answer(context, metadata, records, response.into());
}

fn decide_topic<'a>(
    metadata: &Metadata,
    step: &mut StepContext,
    asked: &CreatableTopic,
    additions: &'a mut Additions,
) -> Result<&'a MetadataRecord, ApiError> {
    let mut configs = Configs::new();
    for config in &asked.configs {
        let Some(value) = &config.value else {
            return Err((
                ErrorCode::INVALID_CONFIG,
                format!("Null value not supported for topic configs: {}", config.name),
            ));
        };
        configs.insert(config.name.clone(), value.clone());
    }

    // An operator may create the topic ahead of the brokers, to choose its size.
    if asked.name == SHARE_STATE {
        for (name, value) in SHARE_STATE_CONFIGS {
            configs.entry(name.into()).or_insert(value.into());
        }
    }

    validate_overrides(metadata.config(), &configs)
        .and_then(|()| validate_tiering_change(metadata.config(), &Configs::new(), &configs))
        .map_err(|why| (ErrorCode::INVALID_CONFIG, why.to_string()))?;

    // Defaults apply in every version, as in Kafka: KIP-464 begins with version 4, but clients
    // of version 3 use them too.
    let defaults = asked.assignments.is_empty();
    let or_default = |given, default| if given == -1 && defaults { default } else { given };
    let topic = NewTopic {
        name: asked.name.clone(),
        partitions: or_default(asked.num_partitions, metadata.config().num_partitions),
        replication_factor: or_default(
            i32::from(asked.replication_factor),
            i32::from(metadata.config().default_replication_factor.unwrap_or(BY_CLUSTER_SIZE)),
        ) as i16,
        assignments: asked
            .assignments
            .iter()
            .map(|a| (a.partition_index, a.broker_ids.clone()))
            .collect(),
        configs,
    };

    topic_creation::decide_new(metadata, step, topic, additions)
}

fn created(
    metadata: &Metadata,
    name: &str,
    decided: Result<&MetadataRecord, ApiError>,
    validate_only: bool,
) -> CreatableTopicResult {
    let name = name.to_string();
    match decided {
        Err((error_code, why)) => CreatableTopicResult {
            name,
            error_code,
            error_message: Some(why),
            configs: Some(Vec::new()),
            ..Default::default()
        },
        Ok(MetadataRecord::TopicCreated { id, replicas, configs, .. }) => CreatableTopicResult {
            name,
            topic_id: if validate_only { TopicId::ZERO } else { *id },
            error_message: None,
            num_partitions: replicas.len() as i32,
            replication_factor: replicas.first().map_or(-1, |r| r.len() as i16),
            configs: Some(created_configs(metadata, configs, replicas.first().map_or(1, Vec::len))),
            ..Default::default()
        },
        Ok(other) => panic!("a topic was decided as {other:?}"),
    }
}

fn created_configs(
    metadata: &Metadata,
    configs: &Configs,
    factor: usize,
) -> Vec<CreatableTopicConfigs> {
    let mut entries = describe_topic(metadata.config(), configs);
    show_default(&mut entries, MIN_ISR, || {
        metadata.draft().default_min_isr_rule().for_factor(factor)
    });

    entries
        .into_iter()
        .map(|entry| CreatableTopicConfigs {
            name: entry.name.to_string(),
            value: entry.value,
            read_only: entry.read_only,
            config_source: entry.source.code(),
            is_sensitive: entry.sensitive,
        })
        .collect()
}
