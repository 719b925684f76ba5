//! The requests with which a member may join a group: JoinGroup, and the heartbeats of consumer
//! (KIP-848), share (KIP-932) and streams groups (KIP-1071), with their topologies (KIP-1331).

use quipu_base::topic_names::{self, SHARE_STATE, stores_state};
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::wire::messages::streams_group_heartbeat::StreamsGroupHeartbeatRequest;
use quipu_protocol::wire::messages::streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateRequest;
use quipu_protocol::wire::{ErrorCode, Request};
use quipu_step::authorization::refusals::refusal;

use crate::group::group_of;
use crate::runtime::node::{Node, Requester};
use crate::{Coordinators, Event};

impl Coordinators {
    /// Handles a request with which a member may join, and logs the group if that creates it.
    pub(crate) fn member_request(&mut self, node: &mut Node, from: &Requester, request: Request) {
        let metadata = node.metadata;
        let group = group_of(&request).to_owned();

        let checked = match &request {
            Request::ShareGroupHeartbeat(_) => self.prepare_share_group(metadata, &group),
            Request::StreamsGroupHeartbeat(r) => check_names(r),
            _ => Ok(()),
        };
        if let Err((code, why)) = checked {
            return node.reply(from.to, refusal(&request, code, &why));
        }

        let existed = self.groups.has(&group);
        self.group_request(node, from, request);

        if !existed && self.groups.has(&group) {
            node.step.audit().group_created(&group, &from.client);
        }
    }

    /// Checks that a share group may have members now, and asks for the topic of its state if that is
    /// missing.
    fn prepare_share_group(&mut self, metadata: &Metadata, group: &str) -> Result<(), ApiError> {
        if self.shares.is_changing(group) {
            let why = "An operator is changing the group's offsets; try again.";
            return Err((ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, why.into()));
        }

        let topic = metadata.image().topic(SHARE_STATE);
        if topic.is_some_and(|topic| !stores_state(&topic.name, &topic.configs)) {
            let why = "Share groups need the topic __share_group_state, and a user's own topic has that \
                       name. Delete it; or, if it does hold the state of share groups, set its configs \
                       cleanup.policy=compact and compression.type=producer.";
            return Err((ErrorCode::INVALID_REQUEST, why.into()));
        }

        if topic.is_none() {
            self.events.push_back(Event::NeedsShareStateTopic);
        }
        Ok(())
    }

    /// Handles the description of a topology. The group coordinator decides it in
    /// `group/streams/description.rs`.
    pub(crate) fn describe_topology(
        &mut self,
        node: &mut Node,
        from: &Requester,
        request: StreamsGroupTopologyDescriptionUpdateRequest,
    ) {
        let (code, why) = if !node.metadata.config().groups.consumer.keeps_topology_descriptions {
            (
                ErrorCode::UNSUPPORTED_VERSION,
                "This broker keeps no descriptions of topologies: set \
                 group.streams.topology.description.plugin.class.",
            )
        } else if request.group_id.is_empty() || request.member_id.is_empty() {
            (ErrorCode::INVALID_REQUEST, "GroupId and MemberId are needed.")
        } else {
            return self.group_request(node, from, request.into());
        };

        node.reply(from.to, refusal(&request.into(), code, why));
    }
}

/// Checks that a topology uses only valid names, and no internal topic.
fn check_names(request: &StreamsGroupHeartbeatRequest) -> Result<(), ApiError> {
    let internal =
        |name| topic_names::is_internal(name).then(|| format!("A topology cannot use {name}."));
    let why =
        request.topics().find_map(|name| topic_names::refuse(name).or_else(|| internal(name)));
    why.map_or(Ok(()), |why| Err((ErrorCode::STREAMS_INVALID_TOPOLOGY, why)))
}
