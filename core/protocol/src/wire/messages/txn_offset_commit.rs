//! TxnOffsetCommit: commits offsets of a group as part of a transaction.

use crate::ids::TopicId;
use crate::wire::error::ErrorCode;
use crate::wire::table::messages;

messages! {
    /// The offsets, which take effect when the transaction is committed.
    struct TxnOffsetCommitRequest {
        transactional_id: String, 0..;
        group_id: String, 0..;
        producer_id: i64, 0..;
        producer_epoch: i16, 0..;
        generation_id: i32, 3.., default -1, named "generation_id_or_member_epoch";
        member_id: String, 3..;
        group_instance_id: Option<String>, 3.., null 3..;
        topics: Vec<TxnOffsetCommitRequestTopic>, 0..;
    }

    /// Part of [`TxnOffsetCommitRequest`].
    struct TxnOffsetCommitRequestTopic {
        name: String, 0..=5 => ignorable;
        topic_id: TopicId, 6.. => ignorable;
        partitions: Vec<TxnOffsetCommitRequestPartition>, 0..;
    }

    /// Part of [`TxnOffsetCommitRequest`].
    struct TxnOffsetCommitRequestPartition {
        partition_index: i32, 0..;
        committed_offset: i64, 0..;
        committed_leader_epoch: i32, 2.., default -1 => ignorable;
        committed_metadata: Option<String>, 0.., null 0.., default Some(String::new());
    }

    /// The results for each partition.
    struct TxnOffsetCommitResponse {
        throttle_time_ms: i32, 0..;
        topics: Vec<TxnOffsetCommitResponseTopic>, 0..;
    }

    /// Part of [`TxnOffsetCommitResponse`].
    struct TxnOffsetCommitResponseTopic {
        name: String, 0..=5 => ignorable;
        topic_id: TopicId, 6.. => ignorable;
        partitions: Vec<TxnOffsetCommitResponsePartition>, 0..;
    }

    /// Part of [`TxnOffsetCommitResponse`].
    struct TxnOffsetCommitResponsePartition {
        partition_index: i32, 0..;
        error_code: ErrorCode, 0..;
    }
}
