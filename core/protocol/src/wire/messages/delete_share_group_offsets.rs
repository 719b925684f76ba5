//! DeleteShareGroupOffsets: lets an empty share group forget topics.

use crate::ids::TopicId;
use crate::wire::error::ErrorCode;
use crate::wire::table::messages;

messages! {
    /// The group and the topics.
    struct DeleteShareGroupOffsetsRequest {
        group_id: String, 0..;
        topics: Vec<RequestedTopic>, 0..;
    }

    /// A topic.
    struct RequestedTopic {
        topic_name: String, 0..;
    }

    /// The results.
    struct DeleteShareGroupOffsetsResponse {
        throttle_time_ms: i32, 0..;
        error_code: ErrorCode, 0..;
        error_message: Option<String>, 0.., null 0..;
        responses: Vec<AnsweredTopic>, 0..;
    }

    /// That of a topic.
    struct AnsweredTopic {
        topic_name: String, 0..;
        topic_id: TopicId, 0..;
        error_code: ErrorCode, 0..;
        error_message: Option<String>, 0.., null 0..;
    }
}
