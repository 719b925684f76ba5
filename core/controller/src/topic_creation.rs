//! Decisions about new topics, also on first use and for the coordinators.

use quipu_base::config::topic::validate_topic;
use quipu_base::config::topic_defaults::DEFAULT_FACTOR;
use quipu_metadata::Metadata;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::creation_limits::Additions;
use quipu_metadata::cluster::image::Configs;
use quipu_metadata::cluster::partition_memory::PartitionMemory;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::topics::NewTopic;
use quipu_protocol::ids::TopicId;
use quipu_protocol::wire::ErrorCode;
use quipu_step::peer::message::{TOPICS_AT_ONCE, TopicShape};
use quipu_step::step_context::StepContext;

use crate::decide::decide;
use crate::replication_factor::{
    OFFSETS_FACTOR, SHARES_FACTOR, TRANSACTIONS_FACTOR, factor_on_first_use,
};
use crate::{ActiveController, Event, NodeView};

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

impl ActiveController {
    /// Decides the automatic creation of a topic that a client asked about. Returns the error code
    /// that the client gets meanwhile.
    pub fn auto_create(
        &mut self,
        metadata: &Metadata,
        node: NodeView,
        step: &mut StepContext,
        name: &str,
        shape: TopicShape,
        additions: &mut Additions,
    ) -> ErrorCode {
        if let Some(topic) = StateTopic::named(name) {
            return self
                .need_state_topic(metadata, node, step, topic, additions)
                .map_or_else(|(code, _)| code, |()| ErrorCode::LEADER_NOT_AVAILABLE);
        }

        if metadata.draft().topic(name).is_some() || wants_from_controller(metadata, self, name) {
            return ErrorCode::LEADER_NOT_AVAILABLE;
        }

        let decided = first_used(metadata, self, node, name.to_string(), shape)
            .and_then(|topic| decide_new(metadata, step, topic, additions));

        match decided {
            // A topic that exceeds the limit of one request is created by the next one: clients
            // retry.
            Ok(_) | Err((ErrorCode::POLICY_VIOLATION, _)) => ErrorCode::LEADER_NOT_AVAILABLE,
            Err((code, _)) => code,
        }
    }

    /// Ensures that a coordinator's topic exists or is being created.
    pub fn need_state_topic(
        &mut self,
        metadata: &Metadata,
        node: NodeView,
        step: &mut StepContext,
        topic: StateTopic,
        additions: &mut Additions,
    ) -> Result<(), ApiError> {
        let name = topic.name();
        if additions.creates(name)
            || metadata.draft().topic(name).is_some()
            || wants_from_controller(metadata, self, name)
        {
            return Ok(());
        }

        let new = new_state_topic(metadata, self, node, topic)?;
        decide_new(metadata, step, new, additions).map(|_| ())
    }

    /// Has `__share_group_state` created, unless it exists.
    pub fn need_share_state(
        &mut self,
        metadata: &mut Metadata,
        node: NodeView,
        step: &mut StepContext,
    ) {
        let mut additions = Additions::default();
        if let Err((_, why)) =
            self.need_state_topic(metadata, node, step, StateTopic::ShareState, &mut additions)
        {
            step.warn(format!("share groups get no records: {why}"));
        }

        decide(metadata, self, step, additions.into_records());
    }
}

/// Returns a topic that is created on first use, without configs.
fn first_used(
    metadata: &Metadata,
    controller: &ActiveController,
    node: NodeView,
    name: String,
    shape: TopicShape,
) -> Result<NewTopic, ApiError> {
    let replication_factor =
        factor_on_first_use(metadata, controller, node, DEFAULT_FACTOR, shape.factor)?;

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
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    step: &mut StepContext,
    name: String,
    shape: TopicShape,
) {
    if metadata.draft().topic(&name).is_some() {
        return;
    }

    let mut additions = additions(metadata, node);
    let decided =
        first_used(metadata, controller, node, name.clone(), shape).and_then(|mut topic| {
            topic.configs.insert("errors.deadletterqueue.group.enable".into(), "true".into());
            decide_new(metadata, step, topic, &mut additions)
        });

    if let Err((_, why)) = decided {
        step.warn(format!("the dead-letter topic {name} cannot be created: {why}"));
    }
    decide(metadata, controller, step, additions.into_records());
}

/// Returns no additions yet, to which a request of a client may add what fits into the memory.
pub fn additions(metadata: &Metadata, node: NodeView) -> Additions {
    let replicas = (!metadata.is_controller_only(metadata.me())).then_some(node.log_count);

    Additions::within(
        metadata.memory_bytes().map(|limit_bytes| PartitionMemory { limit_bytes, replicas }),
    )
}

pub(crate) fn make_topics(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    step: &mut StepContext,
    names: &[String],
    shape: TopicShape,
) {
    let mut additions = additions(metadata, node);
    for name in names.iter().take(TOPICS_AT_ONCE) {
        controller.auto_create(metadata, node, step, name, shape, &mut additions);
    }
    if let Some(why) = additions.memory_refusal() {
        step.warn(format!("a topic is not created on first use: {why}"));
    }

    decide(metadata, controller, step, additions.into_records());
}

/// Returns an unused topic id: 128 bits drawn from this run's seed, and none of Kafka's
/// reserved ids.
fn draw_topic_id(metadata: &Metadata, step: &mut StepContext) -> TopicId {
    loop {
        let id = TopicId(step.draw_bytes());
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
    controller: &mut ActiveController,
    name: &str,
) -> bool {
    let elsewhere = !controller.decides_here(metadata);
    if elsewhere {
        controller.events.push_back(Event::TopicWanted(name.to_owned()));
    }
    elsewhere
}

fn new_state_topic(
    metadata: &Metadata,
    controller: &ActiveController,
    node: NodeView,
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

    let replication_factor = factor_on_first_use(metadata, controller, node, factor_config, factor)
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
