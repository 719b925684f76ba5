//! Requests and timers of the group coordinator.

use quipu_base::topic_names;
use quipu_metadata::bounds::LARGEST_BATCH;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_protocol::record::Codec;
use quipu_protocol::wire::{ErrorCode, Request, Response};
use quipu_replicas::Writer;
use quipu_step::authorization::refusals::refusal;

use crate::coordinator::Decision;
use crate::runtime::group_topics::TopicsFor;
use crate::runtime::node::{Node, Requester};
use crate::runtime::topic_ids;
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

    /// Passes a request to the group coordinator, and carries out its decision.
    pub(crate) fn group_request(&mut self, node: &mut Node, from: &Requester, request: Request) {
        let decision = self.decide_group_request(node, from, request);
        self.carry_out_group_request(node, from, decision);
    }

    /// Handles OffsetCommit, TxnOffsetCommit or OffsetFetch. Their newer versions name topics by id, and
    /// the coordinator knows only names.
    pub(crate) fn offset_request(
        &mut self,
        node: &mut Node,
        from: &Requester,
        mut request: Request,
    ) {
        if !self.has_room_for(node, &request) {
            let refusal =
                refusal(&request, ErrorCode::COORDINATOR_NOT_AVAILABLE, "the disk is full");
            return node.reply(from.to, refusal);
        }
        if !from.version_flags.offsets_topic_ids {
            return self.group_request(node, from, request);
        }

        let nameless = topic_ids::name_offsets(node.metadata, &mut request);
        let mut decision = self.decide_group_request(node, from, request);
        topic_ids::identify_offsets(node.metadata, &mut decision, nameless);

        self.carry_out_group_request(node, from, decision);
    }

    /// Returns false for a commit of offsets that would take the space that the metadata needs.
    fn has_room_for(&self, node: &Node, request: &Request) -> bool {
        let Request::OffsetCommit(commit) = request else { return true };
        let log = self.shard_log_of(node.metadata, StateTopic::GroupOffsets, &commit.group_id);

        log.is_none_or(|log| node.replicas.has_room(node.metadata, log, || Writer::Coordinator, 0))
    }

    fn decide_group_request(
        &mut self,
        node: &Node,
        from: &Requester,
        request: Request,
    ) -> Decision {
        let metadata = node.metadata;
        if let Some(topic) = metadata.image().topic(topic_names::GROUP_OFFSETS) {
            let limit = metadata.topic_config(topic.id).max_message_bytes;
            let is_compressed = metadata.config().groups.offsets_codec != Codec::None;
            let factor = if is_compressed { COMPRESSION_FACTOR } else { 1 };

            self.groups.limit_records((limit as usize * factor).min(LARGEST_RECORD));
        }
        self.groups.configure(&metadata.config().groups.consumer, metadata.image().group_configs());

        let topics = TopicsFor { metadata, client: &from.client };
        self.groups.handle(
            node.step.now,
            from.to,
            &from.client,
            from.version_flags,
            request,
            &topics,
        )
    }

    fn carry_out_group_request(
        &mut self,
        node: &mut Node,
        from: &Requester,
        mut decision: Decision,
    ) {
        let missing = decision.missing_topics.take();
        self.carry_out(node, StateTopic::GroupOffsets, decision);

        if let Some((group, topics)) = missing {
            let request = self.topic_creations.request(&from.client, group, topics);
            self.events.extend(request.map(|request| Event::CreateTopics(Box::new(request))));
        }
    }

    /// Removes the offsets that groups have committed in a deleted topic.
    pub(crate) fn group_topic_deleted(&mut self, node: &mut Node, name: &str) {
        let decision = self.groups.topic_deleted(node.step.now, name);
        self.carry_out(node, StateTopic::GroupOffsets, decision);
    }

    /// Handles sessions, rebalances and offset retention that are due.
    pub(crate) fn wake_groups(&mut self, node: &mut Node) {
        self.groups.retain_offsets(node.metadata.config().groups.offsets_retention_ms);
        if self.groups.next_deadline().is_some_and(|at| at <= node.step.now.mono) {
            self.groups.trust_clock(node.step.is_clock_trusted);
            let decision = self.groups.on_wake(node.step.now);
            self.carry_out(node, StateTopic::GroupOffsets, decision);
        }
    }
}
