//! Decisions about new topics, also on first use and for the coordinators.

use crate::broker::controller::replication_factor::{
    DEFAULT_FACTOR, OFFSETS_FACTOR, SHARES_FACTOR, TRANSACTIONS_FACTOR,
};
use crate::broker::controller::state::ActiveController;
use crate::broker::controller::{decide, replication_factor};
use crate::broker::coordinators::state_topic::StateTopic;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::logs::Logs;
use crate::broker::parts::Parts;
use crate::broker::peers::forwarding::TOPICS_AT_ONCE;
use crate::broker::peers::forwards::Forwards;
use crate::broker::step_context::StepContext;
use crate::cluster::api_error::ApiError;
use crate::cluster::creation_limits::Additions;
use crate::cluster::image::Configs;
use crate::cluster::partition_memory::PartitionMemory;
use crate::cluster::records::MetadataRecord;
use crate::cluster::topics::NewTopic;
use crate::config::topic::validate_topic;
use crate::ids::TopicId;
use crate::peer::message::TopicShape;
use crate::wire::ErrorCode;

/// Decides a new topic on top of all earlier decisions, including those of the same request.
pub(crate) fn decide_new<'a>(
    metadata: &Metadata,
    step: &mut StepContext,
    topic: NewTopic,
    additions: &'a mut Additions,
) -> Result<&'a MetadataRecord, ApiError> {
    let id = draw_topic_id(metadata, step);
    additions.create(metadata.draft(), topic, id)
}

/// Decides the automatic creation of a topic that a client asked about. Returns the error code
/// that the client gets meanwhile.
pub(crate) fn auto_create(
    parts: &mut Parts,
    step: &mut StepContext,
    name: &str,
    shape: TopicShape,
    additions: &mut Additions,
) -> ErrorCode {
    let Parts { metadata, metadata_log, controller, forwards, .. } = parts;

    if let Some(topic) = StateTopic::named(name) {
        return need_state_topic(
            metadata,
            metadata_log,
            controller,
            forwards,
            step,
            topic,
            additions,
        )
        .map_or_else(|(code, _)| code, |()| ErrorCode::LEADER_NOT_AVAILABLE);
    }

    if metadata.draft().topic(name).is_some() {
        return ErrorCode::LEADER_NOT_AVAILABLE;
    }
    if wants_from_controller(metadata, controller, forwards, name) {
        return ErrorCode::LEADER_NOT_AVAILABLE;
    }

    let decided = first_used(parts, name.to_string(), shape)
        .and_then(|topic| decide_new(&parts.metadata, step, topic, additions));

    match decided {
        // A topic that exceeds the limit of one request is created by the next one: clients
        // retry.
        Ok(_) | Err((ErrorCode::POLICY_VIOLATION, _)) => ErrorCode::LEADER_NOT_AVAILABLE,
        Err((code, _)) => code,
    }
}

/// Returns a topic that is created on first use, without configs.
fn first_used(parts: &Parts, name: String, shape: TopicShape) -> Result<NewTopic, ApiError> {
    let replication_factor = replication_factor::factor_on_first_use(
        &parts.metadata,
        &parts.metadata_log,
        &parts.controller,
        DEFAULT_FACTOR,
        shape.factor,
    )?;

    Ok(NewTopic {
        name,
        partitions: shape.partitions,
        replication_factor,
        assignments: Vec::new(),
        configs: Configs::new(),
    })
}

/// Creates the dead-letter topic that a share group needs, unless it exists.
pub(crate) fn make_dead_letter_topic(
    parts: &mut Parts,
    step: &mut StepContext,
    name: String,
    shape: TopicShape,
) {
    if parts.metadata.draft().topic(&name).is_some() {
        return;
    }

    let mut additions = additions(&parts.metadata, &parts.logs);
    let decided = first_used(parts, name.clone(), shape).and_then(|mut topic| {
        topic.configs.insert("errors.deadletterqueue.group.enable".into(), "true".into());
        decide_new(&parts.metadata, step, topic, &mut additions)
    });

    if let Err((_, why)) = decided {
        step.warn(format!("the dead-letter topic {name} cannot be created: {why}"));
    }
    decide::decide_some(&mut parts.metadata, &mut parts.logs, step, additions.into_records());
}

/// Returns no additions yet, to which a request of a client may add what fits into the memory.
pub(crate) fn additions(metadata: &Metadata, logs: &Logs) -> Additions {
    let replicas = (!metadata.is_controller_only(metadata.me())).then_some(logs.partitions.len());

    Additions::within(
        metadata.memory_bytes().map(|limit_bytes| PartitionMemory { limit_bytes, replicas }),
    )
}

/// Ensures that a coordinator's topic exists or is being created.
pub(crate) fn need_state_topic(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    controller: &ActiveController,
    forwards: &mut Forwards,
    step: &mut StepContext,
    topic: StateTopic,
    additions: &mut Additions,
) -> Result<(), ApiError> {
    let name = topic.name();
    if additions.creates(name) || metadata.draft().topic(name).is_some() {
        return Ok(());
    }
    if wants_from_controller(metadata, controller, forwards, name) {
        return Ok(());
    }

    let new = new_state_topic(metadata, metadata_log, controller, topic)?;
    decide_new(metadata, step, new, additions).map(|_| ())
}

pub(crate) fn make_topics(
    parts: &mut Parts,
    step: &mut StepContext,
    names: &[String],
    shape: TopicShape,
) {
    let mut additions = additions(&parts.metadata, &parts.logs);
    for name in names.iter().take(TOPICS_AT_ONCE) {
        auto_create(parts, step, name, shape, &mut additions);
    }
    if let Some(why) = additions.memory_refusal() {
        step.warn(format!("a topic is not created on first use: {why}"));
    }

    decide::decide_some(&mut parts.metadata, &mut parts.logs, step, additions.into_records());
}

/// Returns an unused topic id: 128 bits drawn from this run's seed, and none of Kafka's
/// reserved ids.
fn draw_topic_id(metadata: &Metadata, step: &mut StepContext) -> TopicId {
    loop {
        let bits = (u128::from(step.draw()) << 64) | u128::from(step.draw());
        let id = TopicId(bits.to_be_bytes());
        let reserved = id.is_zero() || id == TopicId::METADATA || id.to_string().starts_with('-');
        if !reserved && metadata.draft().topic_by_id(id).is_none() {
            return id;
        }
    }
}

/// Notes a topic that the active controller should create, if that is another broker. Returns
/// whether it is.
fn wants_from_controller(
    metadata: &Metadata,
    controller: &ActiveController,
    forwards: &mut Forwards,
    name: &str,
) -> bool {
    let elsewhere = !controller.decides_here(metadata);
    if elsewhere {
        forwards.want_topic(name);
    }
    elsewhere
}

fn new_state_topic(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    controller: &ActiveController,
    topic: StateTopic,
) -> Result<NewTopic, ApiError> {
    let groups = &metadata.config().groups;
    let transactions = &metadata.config().transactions;
    let s = &metadata.config().groups.share;
    let (partitions, (factor_config, factor), segment_bytes) = match topic {
        StateTopic::GroupOffsets => (
            groups.offsets_partitions,
            (OFFSETS_FACTOR, groups.offsets_replication_factor),
            groups.offsets_segment_bytes,
        ),
        StateTopic::ShareState => {
            (s.partitions, (SHARES_FACTOR, s.replication_factor), s.segment_bytes)
        }
        StateTopic::Transactions => (
            transactions.partitions,
            (TRANSACTIONS_FACTOR, transactions.replication_factor),
            transactions.segment_bytes,
        ),
    };

    let replication_factor = replication_factor::factor_on_first_use(
        metadata,
        metadata_log,
        controller,
        factor_config,
        factor,
    )
    .map_err(|(_, why)| (ErrorCode::COORDINATOR_NOT_AVAILABLE, why))?;

    // `segment.bytes` has a lower limit that the configs of these topics do not have. A smaller
    // value would be ignored.
    let segment_bytes = segment_bytes.to_string();
    let is_small = validate_topic("segment.bytes", &segment_bytes).is_err();
    let segment_config = if is_small { "internal.segment.bytes" } else { "segment.bytes" };
    let mut configs = Configs::from([
        ("cleanup.policy".to_string(), "compact".to_string()),
        ("compression.type".to_string(), "producer".to_string()),
        (segment_config.to_string(), segment_bytes),
    ]);

    if topic != StateTopic::GroupOffsets {
        let min_isr =
            if topic == StateTopic::ShareState { s.min_isr } else { transactions.min_isr };
        configs.insert("min.insync.replicas".to_string(), min_isr.to_string());
    }

    let name = topic.name().to_string();
    Ok(NewTopic { name, partitions, replication_factor, assignments: Vec::new(), configs })
}
