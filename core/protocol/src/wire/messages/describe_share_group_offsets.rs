//! DescribeShareGroupOffsets: the start offsets and lags of share groups.

use crate::ids::TopicId;
use crate::wire::error::ErrorCode;
use crate::wire::table::messages;

messages! {
    /// Asks about some groups.
    struct DescribeShareGroupOffsetsRequest {
        groups: Vec<RequestedGroup>, 0..;
    }

    /// A group. Null asks for all its topics.
    struct RequestedGroup {
        group_id: String, 0..;
        topics: Option<Vec<RequestedTopic>>, 0.., null 0.., default Some(Vec::new());
    }

    /// Some partitions of a topic.
    struct RequestedTopic {
        topic_name: String, 0..;
        partitions: Vec<i32>, 0..;
    }

    /// One result for each group.
    struct DescribeShareGroupOffsetsResponse {
        throttle_time_ms: i32, 0..;
        groups: Vec<AnsweredGroup>, 0..;
    }

    /// A group.
    struct AnsweredGroup {
        group_id: String, 0..;
        topics: Vec<AnsweredTopic>, 0..;
        error_code: ErrorCode, 0..;
        error_message: Option<String>, 0.., null 0..;
    }

    /// A topic.
    struct AnsweredTopic {
        topic_name: String, 0..;
        topic_id: TopicId, 0..;
        partitions: Vec<AnsweredPartition>, 0..;
    }

    /// A partition. -1 means unknown.
    struct AnsweredPartition {
        partition_index: i32, 0..;
        start_offset: i64, 0..;
        leader_epoch: i32, 0..;
        lag: i64, 1.., default -1 => ignorable;
        error_code: ErrorCode, 0..;
        error_message: Option<String>, 0.., null 0..;
    }
}
