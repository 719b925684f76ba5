//! StreamsGroupHeartbeat: membership in a group of Kafka Streams (KIP-1071).

use crate::wire::error::ErrorCode;
use crate::wire::table::messages;

messages! {
    /// Joins, stays in or leaves a group. Null means that a field has not changed.
    struct StreamsGroupHeartbeatRequest {
        group_id: String, 0..;
        member_id: String, 0..;
        member_epoch: i32, 0..;
        endpoint_information_epoch: i32, 0..;
        instance_id: Option<String>, 0.., null 0..;
        rack_id: Option<String>, 0.., null 0..;
        rebalance_timeout_ms: i32, 0.., default -1;
        topology: Option<Topology>, 0.., null 0..;
        active_tasks: Option<Vec<TaskIds>>, 0.., null 0..;
        standby_tasks: Option<Vec<TaskIds>>, 0.., null 0..;
        warmup_tasks: Option<Vec<TaskIds>>, 0.., null 0..;
        process_id: Option<String>, 0.., null 0..;
        user_endpoint: Option<Endpoint>, 0.., null 0..;
        client_tags: Option<Vec<KeyValue>>, 0.., null 0..;
        task_offsets: Option<Vec<TaskOffset>>, 0.., null 0..;
        task_end_offsets: Option<Vec<TaskOffset>>, 0.., null 0..;
        shutdown_application: bool, 0..;
    }

    /// What the application reads and writes.
    struct Topology {
        epoch: i32, 0..;
        subtopologies: Vec<Subtopology>, 0..;
    }

    /// A part of it, with one task for each partition.
    struct Subtopology {
        subtopology_id: String, 0..;
        source_topics: Vec<String>, 0..;
        source_topic_regex: Vec<String>, 0..;
        state_changelog_topics: Vec<TopicInfo>, 0..;
        repartition_sink_topics: Vec<String>, 0..;
        repartition_source_topics: Vec<TopicInfo>, 0..;
        copartition_groups: Vec<CopartitionGroup>, 0..;
    }

    /// A topic that the coordinator creates. 0 leaves a number to it.
    struct TopicInfo {
        name: String, 0..;
        partitions: i32, 0..;
        replication_factor: i16, 0..;
        topic_configs: Vec<KeyValue>, 0..;
    }

    /// A config or a tag.
    struct KeyValue {
        key: String, 0..;
        value: String, 0..;
    }

    /// Sources that must have equally many partitions, by their places in the lists.
    struct CopartitionGroup {
        source_topics: Vec<i16>, 0..;
        source_topic_regex: Vec<i16>, 0..;
        repartition_source_topics: Vec<i16>, 0..;
    }

    /// Some tasks of a subtopology.
    struct TaskIds {
        subtopology_id: String, 0..;
        partitions: Vec<i32>, 0..;
    }

    /// Where a process answers interactive queries.
    struct Endpoint {
        host: String, 0..;
        port: u16, 0..;
    }

    /// A position in the changelogs of a task.
    struct TaskOffset {
        subtopology_id: String, 0..;
        partition: i32, 0..;
        offset: i64, 0..;
    }

    /// The member's epoch, and its tasks if they have changed.
    struct StreamsGroupHeartbeatResponse {
        throttle_time_ms: i32, 0..;
        error_code: ErrorCode, 0..;
        error_message: Option<String>, 0.., null 0..;
        member_id: String, 0..;
        member_epoch: i32, 0..;
        heartbeat_interval_ms: i32, 0..;
        acceptable_recovery_lag: i32, 0..=0, named "acceptable_recovery_lag_legacy";
        task_offset_interval_ms: i32, 0..;
        max_recovery_lag: i64, 1.., default -1, named "acceptable_recovery_lag" => ignorable;
        status: Option<Vec<Status>>, 0.., null 0.., default Some(Vec::new());
        active_tasks: Option<Vec<TaskIds>>, 0.., null 0..;
        standby_tasks: Option<Vec<TaskIds>>, 0.., null 0..;
        warmup_tasks: Option<Vec<TaskIds>>, 0.., null 0..;
        topology_description_required: bool, 1..;
        endpoint_information_epoch: i32, 0..;
        partitions_by_user_endpoint: Option<Vec<EndpointToPartitions>>, 0.., null 0..;
    }

    /// Why the group does not work as usual.
    struct Status {
        status_code: i8, 0..;
        status_detail: String, 0..;
    }

    /// The partitions whose state can be queried at an endpoint.
    struct EndpointToPartitions {
        user_endpoint: Endpoint, 0..;
        active_partitions: Vec<TopicPartition>, 0..;
        standby_partitions: Vec<TopicPartition>, 0..;
    }

    /// Some partitions of a topic.
    struct TopicPartition {
        topic: String, 0..;
        partitions: Vec<i32>, 0..;
    }
}

impl StreamsGroupHeartbeatRequest {
    /// Returns all topics in the topology, if the request has one.
    pub fn topics(&self) -> impl Iterator<Item = &String> {
        self.topology.iter().flat_map(|topology| &topology.subtopologies).flat_map(|part| {
            let internal =
                part.repartition_source_topics.iter().chain(&part.state_changelog_topics);
            part.source_topics
                .iter()
                .chain(&part.repartition_sink_topics)
                .chain(internal.map(|topic| &topic.name))
        })
    }
}
