//! StreamsGroupTopologyDescriptionUpdate: a member sends the graph of its application (KIP-1331).

use crate::wire::error::ErrorCode;
use crate::wire::table::messages;

messages! {
    /// Asks the coordinator to keep a description of the group's topology.
    struct StreamsGroupTopologyDescriptionUpdateRequest {
        group_id: String, 0..;
        member_id: String, 0..;
        topology_epoch: i32, 0..;
        topology_description: TopologyDescription, 0..;
    }

    /// All nodes of a topology, for people to read.
    struct TopologyDescription {
        subtopologies: Vec<TopologyDescriptionSubtopology>, 0..;
        global_stores: Vec<TopologyDescriptionGlobalStore>, 0..;
    }

    /// The nodes of one subtopology.
    struct TopologyDescriptionSubtopology {
        subtopology_id: String, 0..;
        nodes: Vec<TopologyDescriptionNode>, 0..;
    }

    /// A source (type 1), a processor (2) or a sink (3).
    struct TopologyDescriptionNode {
        name: String, 0..;
        node_type: i8, 0..;
        source_topics: Vec<String>, 0..;
        sink_topic: Option<String>, 0.., null 0..;
        stores: Vec<String>, 0..;
        successors: Vec<String>, 0..;
    }

    /// The nodes that fill a global store.
    struct TopologyDescriptionGlobalStore {
        source: TopologyDescriptionNode, 0..;
        processor: TopologyDescriptionNode, 0..;
    }

    /// Whether the description is kept.
    struct StreamsGroupTopologyDescriptionUpdateResponse {
        throttle_time_ms: i32, 0..;
        error_code: ErrorCode, 0..;
        error_message: Option<String>, 0.., null 0..;
    }
}
