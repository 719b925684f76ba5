//! Requests and timers of the group coordinator.

use crate::broker::authorization::refusals::refusal;
use crate::broker::coordinators::decisions;
use crate::broker::coordinators::group_topics::TopicsFor;
use crate::broker::coordinators::state::Coordinators;
use crate::broker::coordinators::state_topic::StateTopic;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::disk_budget::{self, Writer};
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::broker::step_context::StepContext;
use crate::cluster::topic_names;
use crate::coordinator::Decision;
use crate::peer::frame::LARGEST_BATCH;
use crate::record::Codec;
use crate::wire::{ErrorCode, Request, Response};

/// With compression, a group's record may be so many times as large. Its members' subscriptions
/// repeat each other, and whether it fits must be known before it is written.
const COMPRESSION_FACTOR: usize = 16;
/// The size of the largest record, which followers can still fetch.
const LARGEST_RECORD: usize = LARGEST_BATCH - (1 << 20);

impl Coordinators {
    /// Tells a group whether its topics were created. Without a response, the group asks again.
    pub(crate) fn topics_created(&mut self, number: u64, response: Option<Response>) {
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
pub(crate) fn group_request(context: RequestContext, parts: &mut Parts, request: Request) {
    let decision = decide(&context, &parts.metadata, &mut parts.coordinators, request);
    carry_out(context, parts, decision);
}

/// Handles a request with which a member may join, and logs the group if that creates it.
pub(crate) fn member_request(
    mut context: RequestContext,
    parts: &mut Parts,
    group: &str,
    request: Request,
) {
    let existed = parts.coordinators.groups.has(group);
    group_request(context.reborrow(), parts, request);

    if !existed && parts.coordinators.groups.has(group) {
        context.step.audit().group_created(group, context.client);
    }
}

/// Handles OffsetCommit, TxnOffsetCommit or OffsetFetch. Their newer versions name topics by id, and
/// the coordinator knows only names.
pub(crate) fn offset_request(context: RequestContext, parts: &mut Parts, mut request: Request) {
    if !has_room_for(parts, &request) {
        let refusal = refusal(&request, ErrorCode::COORDINATOR_NOT_AVAILABLE, "the disk is full");
        return context.reply(&parts.metadata, refusal);
    }
    if !context.version_flags.offsets_topic_ids {
        return group_request(context, parts, request);
    }

    let nameless = parts.metadata.name_offsets(&mut request);
    let mut decision = decide(&context, &parts.metadata, &mut parts.coordinators, request);
    parts.metadata.identify_offsets(&mut decision, nameless);

    carry_out(context, parts, decision);
}

/// Returns false for a commit of offsets that would take the space that the metadata needs.
fn has_room_for(parts: &Parts, request: &Request) -> bool {
    let Request::OffsetCommit(commit) = request else { return true };
    let shard = parts.coordinators.groups.shard_of(&commit.group_id);
    let log = parts.metadata.shard_log(StateTopic::GroupOffsets, shard);

    log.is_none_or(|log| {
        disk_budget::has_room(&parts.logs, &parts.metadata, log, || Writer::Coordinator, 0)
    })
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

fn carry_out(context: RequestContext, parts: &mut Parts, mut decision: Decision) {
    let missing = decision.missing_topics.take();
    decisions::carry_out(parts, context.step, StateTopic::GroupOffsets, decision);

    if let Some((group, topics)) = missing {
        parts.coordinators.topic_creations.request(context.client, group, topics);
    }
}

/// Removes the offsets that groups have committed in a deleted topic.
pub(crate) fn group_topic_deleted(parts: &mut Parts, step: &mut StepContext, name: &str) {
    let decision = parts.coordinators.groups.topic_deleted(step.now, name);
    decisions::carry_out(parts, step, StateTopic::GroupOffsets, decision);
}

/// Handles sessions, rebalances and offset retention that are due.
pub(crate) fn wake_groups(parts: &mut Parts, step: &mut StepContext) {
    parts.coordinators.groups.retain_offsets(parts.metadata.config().groups.offsets_retention_ms);
    if parts.coordinators.groups.next_deadline().is_some_and(|at| at <= step.now.mono) {
        parts
            .coordinators
            .groups
            .trust_clock(parts.lifecycle.clock_is_trusted(&parts.metadata, step.now));
        let decision = parts.coordinators.groups.on_wake(step.now);
        decisions::carry_out(parts, step, StateTopic::GroupOffsets, decision);
    }
}
