//! AddPartitionsToTxn: adds partitions to a transaction, or verifies that they are in it.

use crate::wire::error::ErrorCode;
use crate::wire::table::messages;

messages! {
    /// Adds partitions to transactions. Clients send versions up to 3, brokers the later ones
    /// (KIP-890).
    struct AddPartitionsToTxnRequest {
        transactions: Vec<AddPartitionsToTxnTransaction>, 4..;
        v3_and_below_transactional_id: String, 0..=3;
        v3_and_below_producer_id: i64, 0..=3;
        v3_and_below_producer_epoch: i16, 0..=3;
        v3_and_below_topics: Vec<AddPartitionsToTxnTopic>, 0..=3;
    }

    /// Part of [`AddPartitionsToTxnRequest`].
    struct AddPartitionsToTxnTransaction {
        transactional_id: String, 4..;
        producer_id: i64, 4..;
        producer_epoch: i16, 4..;
        verify_only: bool, 4..;
        topics: Vec<AddPartitionsToTxnTopic>, 4..;
    }

    /// Part of [`AddPartitionsToTxnRequest`].
    struct AddPartitionsToTxnTopic {
        name: String, 0..;
        partitions: Vec<i32>, 0..;
    }

    /// The results for each partition.
    struct AddPartitionsToTxnResponse {
        throttle_time_ms: i32, 0..;
        error_code: ErrorCode, 4.. => ignorable;
        results_by_transaction: Vec<AddPartitionsToTxnResult>, 4..;
        results_by_topic_v3_and_below: Vec<AddPartitionsToTxnTopicResult>, 0..=3;
    }

    /// Part of [`AddPartitionsToTxnResponse`].
    struct AddPartitionsToTxnResult {
        transactional_id: String, 4..;
        topic_results: Vec<AddPartitionsToTxnTopicResult>, 4..;
    }

    /// Part of [`AddPartitionsToTxnResponse`].
    struct AddPartitionsToTxnTopicResult {
        name: String, 0..;
        results_by_partition: Vec<AddPartitionsToTxnPartitionResult>, 0..;
    }

    /// Part of [`AddPartitionsToTxnResponse`].
    struct AddPartitionsToTxnPartitionResult {
        partition_index: i32, 0..;
        partition_error_code: ErrorCode, 0..;
    }
}
