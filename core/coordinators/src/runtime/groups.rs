//! Requests and timers of the group coordinator.

use quipu_metadata::Metadata;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_metadata::cluster::topic_names;
use quipu_protocol::record::Codec;
use quipu_protocol::wire::{ErrorCode, Request, Response};
use quipu_replicas::{Replicas, Writer};
use quipu_step::authorization::refusals::refusal;
use quipu_step::peer::frame::LARGEST_BATCH;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;

use crate::coordinator::Decision;
use crate::runtime::group_topics::TopicsFor;
use crate::runtime::{decisions, topic_ids};
use crate::{Coordinators, Event};

/// With compression, a group's record may be so many times as large. Its members' subscriptions
/// repeat each other, and whether it fits must be known before it is written.
const COMPRESSION_FACTOR: usize = 16;
/// The size of the largest record, which followers can still fetch.
const LARGEST_RECORD: usize = LARGEST_BATCH - (1 << 20);

impl Coordinators {
    /// Tells a group whether its topics were created. Without a response, the group asks again.
    pub fn topics_created(&mut self, number: u64, response: Option<Response>) {
        let Some(group) = self.topic_creations.end(number) else { return };
        let Some(Response::CreateTopics(created)) = response else { return };

        let exists = |code| matches!(code, ErrorCode::NONE | ErrorCode::TOPIC_ALREADY_EXISTS);
        let why = created.topics.iter().find(|topic| !exists(topic.error_code)).map(|topic| {
            let cause = topic.error_message.as_deref().unwrap_or(topic.error_code.message());
            format!("{} cannot be created: {cause}", topic.name)
        });
        self.groups.creation_ended(&group, why);
    }
}

/// Passes a request to the group coordinator, and carries out its decision.
pub(crate) fn group_request(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    request: Request,
) {
    let decision = decide(&context, metadata, coordinators, request);
    carry_out(context, metadata, replicas, coordinators, decision);
}

/// Handles a request with which a member may join, and logs the group if that creates it.
pub(crate) fn member_request(
    mut context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    group: &str,
    request: Request,
) {
    let existed = coordinators.groups.has(group);
    group_request(context.reborrow(), metadata, replicas, coordinators, request);

    if !existed && coordinators.groups.has(group) {
        context.step.audit().group_created(group, context.client);
    }
}

/// Handles OffsetCommit, TxnOffsetCommit or OffsetFetch. Their newer versions name topics by id, and
/// the coordinator knows only names.
pub(crate) fn offset_request(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    mut request: Request,
) {
    if !has_room_for(metadata, replicas, coordinators, &request) {
        let refusal = refusal(&request, ErrorCode::COORDINATOR_NOT_AVAILABLE, "the disk is full");
        return context.reply(metadata, refusal);
    }
    if !context.version_flags.offsets_topic_ids {
        return group_request(context, metadata, replicas, coordinators, request);
    }

    let nameless = topic_ids::name_offsets(metadata, &mut request);
    let mut decision = decide(&context, metadata, coordinators, request);
    topic_ids::identify_offsets(metadata, &mut decision, nameless);

    carry_out(context, metadata, replicas, coordinators, decision);
}

/// Returns false for a commit of offsets that would take the space that the metadata needs.
fn has_room_for(
    metadata: &Metadata,
    replicas: &Replicas,
    coordinators: &Coordinators,
    request: &Request,
) -> bool {
    let Request::OffsetCommit(commit) = request else { return true };
    let shard = coordinators.groups.shard_of(&commit.group_id);
    let log = metadata.shard_log(StateTopic::GroupOffsets, shard);

    log.is_none_or(|log| replicas.has_room(metadata, log, || Writer::Coordinator, 0))
}

fn decide(
    context: &RequestContext,
    metadata: &Metadata,
    coordinators: &mut Coordinators,
    request: Request,
) -> Decision {
    if let Some(topic) = metadata.image().topic(topic_names::GROUP_OFFSETS) {
        let limit = metadata.topic_config(topic.id).max_message_bytes;
        let is_compressed = metadata.config().groups.offsets_codec != Codec::None;
        let factor = if is_compressed { COMPRESSION_FACTOR } else { 1 };

        coordinators.groups.limit_records((limit as usize * factor).min(LARGEST_RECORD));
    }
    coordinators.groups.set_defaults(&metadata.config().groups.consumer);
    coordinators.groups.configure(metadata.image().group_configs());

    let topics = TopicsFor { metadata, client: context.client };
    coordinators.groups.handle(
        context.step.now,
        context.to,
        context.client,
        context.version_flags,
        request,
        &topics,
    )
}

fn carry_out(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    mut decision: Decision,
) {
    let missing = decision.missing_topics.take();
    decisions::carry_out(
        metadata,
        replicas,
        coordinators,
        context.step,
        StateTopic::GroupOffsets,
        decision,
    );

    if let Some((group, topics)) = missing {
        let request = coordinators.topic_creations.request(context.client, group, topics);
        coordinators.events.extend(request.map(|request| Event::CreateTopics(Box::new(request))));
    }
}

/// Removes the offsets that groups have committed in a deleted topic.
pub(crate) fn group_topic_deleted(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    name: &str,
) {
    let decision = coordinators.groups.topic_deleted(step.now, name);
    decisions::carry_out(
        metadata,
        replicas,
        coordinators,
        step,
        StateTopic::GroupOffsets,
        decision,
    );
}

/// Handles sessions, rebalances and offset retention that are due.
pub(crate) fn wake_groups(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
) {
    coordinators.groups.retain_offsets(metadata.config().groups.offsets_retention_ms);
    if coordinators.groups.next_deadline().is_some_and(|at| at <= step.now.mono) {
        coordinators.groups.trust_clock(step.is_clock_trusted);
        let decision = coordinators.groups.on_wake(step.now);
        decisions::carry_out(
            metadata,
            replicas,
            coordinators,
            step,
            StateTopic::GroupOffsets,
            decision,
        );
    }
}
