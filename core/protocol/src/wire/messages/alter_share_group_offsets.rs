//! AlterShareGroupOffsets: sets where an empty share group continues.

use crate::ids::TopicId;
use crate::wire::error::ErrorCode;
use crate::wire::table::messages;

messages! {
    /// The new start offsets.
    struct AlterShareGroupOffsetsRequest {
        group_id: String, 0..;
        topics: Vec<RequestedTopic>, 0..;
    }

    /// Those of a topic.
    struct RequestedTopic {
        topic_name: String, 0..;
        partitions: Vec<RequestedPartition>, 0..;
    }

    /// That of a partition.
    struct RequestedPartition {
        partition_index: i32, 0..;
        start_offset: i64, 0..;
    }

    /// The results.
    struct AlterShareGroupOffsetsResponse {
        throttle_time_ms: i32, 0..;
        error_code: ErrorCode, 0..;
        error_message: Option<String>, 0.., null 0..;
        responses: Vec<AnsweredTopic>, 0..;
    }

    /// Those of a topic.
    struct AnsweredTopic {
        topic_name: String, 0..;
        topic_id: TopicId, 0..;
        partitions: Vec<AnsweredPartition>, 0..;
    }

    /// That of a partition.
    struct AnsweredPartition {
        partition_index: i32, 0..;
        error_code: ErrorCode, 0..;
        error_message: Option<String>, 0.., null 0..;
    }
}
