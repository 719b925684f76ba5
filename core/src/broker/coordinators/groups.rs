//! Requests and timers of the group coordinator.

use crate::broker::authorization::refusals::refusal;
use crate::broker::coordinators::group_topics::TopicsFor;
use crate::broker::coordinators::state::Coordinators;
use crate::broker::coordinators::state_topic::StateTopic;
use crate::broker::coordinators::{decisions, share_state};
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::broker::step_context::StepContext;
use crate::cluster::api_error::ApiError;
use crate::cluster::topic_names;
use crate::wire::messages::streams_group_heartbeat::StreamsGroupHeartbeatRequest;
use crate::wire::{ErrorCode, Request, Response};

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

/// Handles a group request.
pub(crate) fn group_request(context: RequestContext, parts: &mut Parts, mut request: Request) {
    if let Err((code, why)) = check_heartbeat(parts, context.step, &request) {
        return context.reply(&parts.metadata, refusal(&request, code, &why));
    }

    let Parts { metadata, coordinators, .. } = parts;

    let nameless = if context.version_flags.offsets_topic_ids {
        metadata.name_offsets(&mut request)
    } else {
        Vec::new()
    };

    if let Some(topic) = metadata.image().topic(topic_names::GROUP_OFFSETS) {
        let limit = metadata.topic_config(topic.id).max_message_bytes;
        coordinators.groups.limit_records(limit as usize);
    }

    coordinators.groups.configure(metadata.image().group_configs());
    let topics = TopicsFor { metadata, client: context.client };
    let mut decision = coordinators.groups.handle(
        context.step.now,
        context.to,
        context.client,
        context.version_flags,
        request,
        &topics,
    );

    if context.version_flags.offsets_topic_ids {
        metadata.identify_offsets(&mut decision, nameless);
    }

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

/// Checks what the group coordinator cannot know about a heartbeat.
fn check_heartbeat(
    parts: &mut Parts,
    step: &mut StepContext,
    request: &Request,
) -> Result<(), ApiError> {
    let Parts { metadata, metadata_log, controller, forwards, logs, shares, .. } = parts;

    match request {
        Request::ShareGroupHeartbeat(r) if shares.is_changing(&r.group_id) => Err((
            ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
            "An operator is changing the group's offsets; try again.".into(),
        )),
        Request::ShareGroupHeartbeat(_) => metadata.check_consumer_groups().map(|()| {
            share_state::need_share_state(metadata, metadata_log, controller, forwards, logs, step)
        }),
        Request::StreamsGroupHeartbeat(r) => {
            metadata.check_consumer_groups().and_then(|()| check_names(r))
        }
        Request::ConsumerGroupHeartbeat(_) => metadata.check_consumer_groups(),
        _ => Ok(()),
    }
}

/// Handles sessions, rebalances and offset retention that are due.
pub(crate) fn wake_groups(parts: &mut Parts, step: &mut StepContext) {
    if parts.coordinators.groups.next_deadline().is_some_and(|at| at <= step.now.mono) {
        parts
            .coordinators
            .groups
            .trust_clock(parts.lifecycle.clock_is_trusted(&parts.metadata, step.now));
        let decision = parts.coordinators.groups.on_wake(step.now);
        decisions::carry_out(parts, step, StateTopic::GroupOffsets, decision);
    }
}

fn check_names(request: &StreamsGroupHeartbeatRequest) -> Result<(), ApiError> {
    let internal =
        |name| topic_names::is_internal(name).then(|| format!("A topology cannot use {name}."));
    let why =
        request.topics().find_map(|name| topic_names::refuse(name).or_else(|| internal(name)));
    why.map_or(Ok(()), |why| Err((ErrorCode::STREAMS_INVALID_TOPOLOGY, why)))
}
