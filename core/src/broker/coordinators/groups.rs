//! The group coordinators: their configs, requests and timers.

use crate::broker::Broker;
use crate::broker::authorization::refusals::refusal;
use crate::broker::coordinators::group_topics::TopicsFor;
use crate::broker::coordinators::state_topics::StateTopic;
use crate::broker::interface::{Caller, Client};
use crate::broker::step_context::StepContext;
use crate::cluster::api_error::ApiError;
use crate::cluster::topic_names;
use crate::config::BrokerConfig;
use crate::group::GroupConfig;
use crate::wire::messages::streams_group_heartbeat::StreamsGroupHeartbeatRequest;
use crate::wire::version_flags::VersionFlags;
use crate::wire::{ErrorCode, Request};

/// Returns the configs of the group coordinators.
pub(crate) fn config(broker: &BrokerConfig, id_seed: u64) -> GroupConfig {
    let g = &broker.groups;
    GroupConfig {
        min_session_timeout_ms: g.min_session_timeout_ms,
        max_session_timeout_ms: g.max_session_timeout_ms,
        initial_rebalance_delay_ms: g.initial_rebalance_delay_ms,
        max_size: g.max_size.max(0) as usize,
        offset_metadata_max_bytes: g.offset_metadata_max_bytes.max(0) as usize,
        offsets_retention_ms: g.offsets_retention_ms,
        offsets_retention_check_interval_ms: g.offsets_retention_check_ms,
        consumer: g.consumer.clone(),
        id_seed,
        ..GroupConfig::default()
    }
}

impl Broker {
    /// Handles a group request.
    pub(crate) fn group_request(
        &mut self,
        step: &mut StepContext,
        to: Caller,
        (from, version_flags): (&Client, VersionFlags),
        mut request: Request,
    ) {
        if let Err((code, why)) = self.check_heartbeat(step, &request) {
            return step.reply(to, refusal(&request, code, &why));
        }
        let nameless = if version_flags.offsets_topic_ids {
            self.cluster.name_offsets(&mut request)
        } else {
            Vec::new()
        };
        if let Some(topic) = self.cluster.image().topic(topic_names::GROUP_OFFSETS) {
            let limit = self.cluster.topic_config(topic.id).max_message_bytes;
            self.coordinators.groups.limit_records(limit as usize);
        }
        self.coordinators.groups.configure(self.cluster.image().group_configs());
        let topics = TopicsFor(&self.cluster, from);
        let mut decision =
            self.coordinators.groups.handle(step.now, to, from, version_flags, request, &topics);
        if version_flags.offsets_topic_ids {
            self.cluster.identify_offsets(&mut decision, nameless);
        }
        let missing = decision.missing_topics.take();
        self.carry_out(step, StateTopic::GroupOffsets, decision);
        missing
            .into_iter()
            .for_each(|(group, topics)| self.create_streams_topics(step, from, group, topics));
    }

    /// Checks what the group coordinator cannot know about a heartbeat.
    fn check_heartbeat(
        &mut self,
        step: &mut StepContext,
        request: &Request,
    ) -> Result<(), ApiError> {
        match request {
            Request::ShareGroupHeartbeat(r) if self.shares.is_changing(&r.group_id) => Err((
                ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                "An operator is changing the group's offsets; try again.".into(),
            )),
            Request::ShareGroupHeartbeat(_) => {
                self.cluster.check_consumer_groups().map(|()| self.need_share_state(step))
            }
            Request::StreamsGroupHeartbeat(r) => {
                self.cluster.check_consumer_groups().and_then(|()| check_names(r))
            }
            Request::ConsumerGroupHeartbeat(_) => self.cluster.check_consumer_groups(),
            _ => Ok(()),
        }
    }

    /// Handles sessions, rebalances and offset retention that are due.
    pub(crate) fn wake_groups(&mut self, step: &mut StepContext) {
        if self.coordinators.groups.next_deadline().is_some_and(|at| at <= step.now.mono) {
            self.coordinators.groups.trust_clock(self.cluster.clock_is_trusted(step.now));
            let decision = self.coordinators.groups.on_wake(step.now);
            self.carry_out(step, StateTopic::GroupOffsets, decision);
        }
    }

    /// Removes the offsets that groups have committed in a deleted topic.
    pub(crate) fn group_topic_deleted(&mut self, step: &mut StepContext, name: &str) {
        let decision = self.coordinators.groups.topic_deleted(step.now, name);
        self.carry_out(step, StateTopic::GroupOffsets, decision);
    }
}

fn check_names(request: &StreamsGroupHeartbeatRequest) -> Result<(), ApiError> {
    let internal =
        |name| topic_names::is_internal(name).then(|| format!("A topology cannot use {name}."));
    let why =
        request.topics().find_map(|name| topic_names::refuse(name).or_else(|| internal(name)));
    why.map_or(Ok(()), |why| Err((ErrorCode::STREAMS_INVALID_TOPOLOGY, why)))
}
