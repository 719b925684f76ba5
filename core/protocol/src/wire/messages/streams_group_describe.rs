//! StreamsGroupDescribe: the topologies and members of streams groups.

use crate::wire::error::ErrorCode;
use crate::wire::messages::streams_group_heartbeat::{
    Endpoint, KeyValue, TaskIds, TaskOffset, TopicInfo,
};
use crate::wire::messages::streams_group_topology_description_update::TopologyDescription;
use crate::wire::table::messages;

messages! {
    /// Asks about some groups.
    struct StreamsGroupDescribeRequest {
        group_ids: Vec<String>, 0..;
        include_authorized_operations: bool, 0..;
        include_topology_description: bool, 1..;
    }

    /// One result for each group.
    struct StreamsGroupDescribeResponse {
        throttle_time_ms: i32, 0..;
        groups: Vec<DescribedGroup>, 0..;
    }

    /// A group.
    struct DescribedGroup {
        error_code: ErrorCode, 0..;
        error_message: Option<String>, 0.., null 0..;
        group_id: String, 0..;
        group_state: String, 0..;
        group_epoch: i32, 0..;
        assignment_epoch: i32, 0..;
        topology: Option<Topology>, 0.., null 0..;
        members: Vec<Member>, 0..;
        authorized_operations: i32, 0.., default i32::MIN;
        topology_description: Option<TopologyDescription>, 1.., null 1..;
        topology_description_status: i8, 1..;
        assignor_name: Option<String>, 1.., null 1.. => ignorable;
    }

    /// What the application reads and writes.
    struct Topology {
        epoch: i32, 0..;
        subtopologies: Option<Vec<Subtopology>>, 0.., null 0..;
    }

    /// A part of it.
    struct Subtopology {
        subtopology_id: String, 0..;
        source_topics: Vec<String>, 0..;
        repartition_sink_topics: Vec<String>, 0..;
        state_changelog_topics: Vec<TopicInfo>, 0..;
        repartition_source_topics: Vec<TopicInfo>, 0..;
    }

    /// A member.
    struct Member {
        member_id: String, 0..;
        member_epoch: i32, 0..;
        instance_id: Option<String>, 0.., null 0..;
        rack_id: Option<String>, 0.., null 0..;
        client_id: String, 0..;
        client_host: String, 0..;
        topology_epoch: i32, 0..;
        process_id: String, 0..;
        user_endpoint: Option<Endpoint>, 0.., null 0..;
        client_tags: Vec<KeyValue>, 0..;
        task_offsets: Vec<TaskOffset>, 0..;
        task_end_offsets: Vec<TaskOffset>, 0..;
        assignment: Assignment, 0..;
        target_assignment: Assignment, 0..;
        is_classic: bool, 0..;
    }

    /// Its tasks.
    struct Assignment {
        active_tasks: Vec<TaskIds>, 0..;
        standby_tasks: Vec<TaskIds>, 0..;
        warmup_tasks: Vec<TaskIds>, 0..;
    }
}
