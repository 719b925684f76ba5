//! Descriptions of topologies (KIP-1331). The coordinator keeps them in memory only, and asks a
//! member for one that it lacks (Kafka: `InMemoryTopologyDescriptionPlugin`).

use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::streams_group_describe::DescribedGroup;
use quipu_protocol::wire::messages::streams_group_topology_description_update::{
    StreamsGroupTopologyDescriptionUpdateRequest, TopologyDescription, TopologyDescriptionNode,
};

use crate::group::consumer::state::ConsumerGroup;
use crate::group::context::ShardContext;

/// The values of `topology_description_status`.
const NOT_STORED: i8 = 1;
const AVAILABLE: i8 = 3;

/// How long the coordinator waits for a description before it asks again.
const PATIENCE_MS: i64 = 30_000;

/// The most memory of one description.
const MAX_BYTES: usize = 1 << 20;

impl ConsumerGroup {
    /// Returns whether the response to this heartbeat asks for a description.
    pub(super) fn asks_for_description(&mut self, context: &ShardContext<'_>) -> bool {
        let streams = &mut self.target.streams;
        let asks = context.config.consumer.keeps_topology_descriptions
            && !streams.is_described
            && streams.asks_for_description_from <= context.now.mono;

        if asks {
            streams.asks_for_description_from = context.now.mono.after_ms(PATIENCE_MS);
        }
        asks
    }

    /// Handles StreamsGroupTopologyDescriptionUpdate.
    pub(crate) fn update_description(
        &mut self,
        request: StreamsGroupTopologyDescriptionUpdateRequest,
    ) -> Result<(), ApiError> {
        let Some(topology) = self.topology().filter(|_| self.is_active()) else {
            let why = format!("There is no streams group '{}'.", quoted(&request.group_id));
            return Err((ErrorCode::GROUP_ID_NOT_FOUND, why));
        };

        if !self.members.contains_key(&request.member_id) {
            return Err((ErrorCode::UNKNOWN_MEMBER_ID, "Join the group first.".into()));
        }
        if request.topology_epoch != topology.epoch {
            let why = format!("The group's topology has epoch {}.", topology.epoch);
            return Err((ErrorCode::INVALID_REQUEST, why));
        }

        let description = request.topology_description;
        if !nodes(&description).all(|node| (1..=3).contains(&node.node_type)) {
            let why = "A node must be a source, a processor or a sink.";
            return Err((ErrorCode::INVALID_REQUEST, why.into()));
        }

        // A description that is too large is not asked for again.
        self.target.streams.is_described = true;
        if bytes(&description) > MAX_BYTES {
            let why = format!("The description needs more than {MAX_BYTES} bytes.");
            return Err((ErrorCode::STREAMS_TOPOLOGY_DESCRIPTION_UPDATE_FAILED, why));
        }

        self.description = Some(description);
        Ok(())
    }

    /// Adds the description to the response of StreamsGroupDescribe.
    pub(crate) fn with_description(&self, group: DescribedGroup) -> DescribedGroup {
        DescribedGroup {
            topology_description: self.description.clone(),
            topology_description_status: if self.description.is_some() {
                AVAILABLE
            } else {
                NOT_STORED
            },
            ..group
        }
    }
}

fn nodes(description: &TopologyDescription) -> impl Iterator<Item = &TopologyDescriptionNode> {
    let of_parts = description.subtopologies.iter().flat_map(|part| &part.nodes);
    let of_stores =
        description.global_stores.iter().flat_map(|store| [&store.source, &store.processor]);

    of_parts.chain(of_stores)
}

/// Returns about how much memory a description takes.
fn bytes(description: &TopologyDescription) -> usize {
    let ids = description.subtopologies.iter().map(|part| &part.subtopology_id);
    let names = nodes(description).flat_map(|node| {
        let listed = node.source_topics.iter().chain(&node.stores).chain(&node.successors);
        listed.chain(&node.sink_topic).chain([&node.name])
    });

    let of_texts: usize = ids.chain(names).map(|text| size_of::<String>() + text.len()).sum();
    of_texts + nodes(description).count() * size_of::<TopologyDescriptionNode>()
}
