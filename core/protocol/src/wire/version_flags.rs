//! The differences in meaning between versions of a request, so that the machine never sees a
//! version number.

use crate::wire::api::ApiKey;
use crate::wire::error::ErrorCode;

/// The meaning of a request beyond its fields. It is derived from key and version when a request is
/// decoded, and passed along with the request.
///
/// Each field applies to one kind of request and has its default for all others.
///
/// Differences of form alone are not listed here: decoding converts a request to the newest form,
/// and encoding converts the response back. These are:
/// - One group, key or member instead of a list (OffsetFetch 1-7, FindCoordinator 0-3, LeaveGroup
///   0-2).
/// - An empty protocol name instead of null (JoinGroup 0-6).
/// - Topic names instead of topics (DeleteTopics 1-5).
/// - JoinGroup 0, whose rebalance timeout is its session timeout.
/// - Metadata 0-3, which always allow topics to be created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VersionFlags {
    /// Metadata 0: an empty list of topics means all topics. Since version 1, null means all topics
    /// and an empty list means none.
    pub metadata_empty_means_all: bool,
    /// Metadata 0: replicas on brokers that are down are left out, and their partition gets
    /// REPLICA_NOT_AVAILABLE.
    pub metadata_omits_offline_replicas: bool,
    /// Metadata 12: topics may be named by id. Versions 10 and 11 have the field, but using it is
    /// an error (INVALID_REQUEST).
    pub metadata_topic_ids: bool,
    /// Produce 7: batches may be compressed with zstd. In older versions such batches get
    /// UNSUPPORTED_COMPRESSION_TYPE (KIP-110).
    pub produce_zstd: bool,
    /// Produce 13: topics are named by id, and an unknown id gets UNKNOWN_TOPIC_ID (KIP-516). In
    /// older versions topics are named by name, and an unknown name gets
    /// UNKNOWN_TOPIC_OR_PARTITION.
    pub produce_topic_ids: bool,

    /// Fetch 13: topics are named by id, and an unknown id, including 0, gets UNKNOWN_TOPIC_ID
    /// (KIP-516). In older versions topics are named by name, and an unknown name gets
    /// UNKNOWN_TOPIC_OR_PARTITION.
    pub fetch_topic_ids: bool,
    /// Fetch 11: the client sends its rack, and may fetch from a follower if the leader tells it to
    /// (KIP-392). In older versions clients fetch only from the leader.
    pub fetch_followers: bool,
    /// ListOffsets: the lowest special timestamp that the version allows. A lower one gets
    /// UNSUPPORTED_VERSION for its partition. Versions up to 6 allow -2. Then follow -3 (largest
    /// timestamp, version 7), -4 (earliest local, 8), -5 (latest tiered, 9) and -6 (earliest
    /// pending upload, 11).
    pub list_offsets_lowest: i64,
    /// ListOffsets 5: a new leader that does not know its high watermark yet answers
    /// OFFSET_NOT_AVAILABLE. In older versions it answers LEADER_NOT_AVAILABLE (KIP-207).
    pub list_offsets_knows_new_leaders: bool,
    /// JoinGroup 4: a dynamic member that joins without a member id gets MEMBER_ID_REQUIRED
    /// together with a new id, and must join again with that id (KIP-394).
    pub join_needs_member_id: bool,
    /// JoinGroup 9: the response can tell the group leader to skip the assignment (KIP-814). In
    /// older versions, a static leader that rejoins a stable group is not told that it is the
    /// leader.
    pub join_skips_assignment: bool,
    /// SyncGroup 5: the request names protocol type and protocol name. Without them it gets
    /// INCONSISTENT_GROUP_PROTOCOL (KIP-559).
    pub sync_names_protocol: bool,
    /// OffsetCommit 9 and TxnOffsetCommit 6: an unknown group gets GROUP_ID_NOT_FOUND. In older
    /// versions it gets ILLEGAL_GENERATION.
    pub commit_tells_missing_group: bool,
    /// OffsetCommit 0 to 8: the request has a generation and no member epoch, so a member of the
    /// consumer protocol gets UNSUPPORTED_VERSION.
    pub commit_lacks_member_epoch: bool,
    /// ConsumerGroupHeartbeat 1: the member makes its own id (KIP-1082). In version 0 it joins
    /// without one.
    pub heartbeat_needs_member_id: bool,
    /// OffsetFetch 2: the response has a field for an error of the group. Version 1 has none: the
    /// client sees the error only on partitions, so the response must list every requested
    /// partition (KAFKA-19439).
    pub fetch_offsets_tells_group_error: bool,
    /// OffsetCommit 10, OffsetFetch 10 and TxnOffsetCommit 6: topics are named by id, and an
    /// unknown id gets UNKNOWN_TOPIC_ID (KIP-848, KIP-1319).
    pub offsets_topic_ids: bool,
    /// ListConfigResources 1: lists all types of resources. Version 0 lists only client metrics
    /// (KIP-1142).
    pub list_all_resources: bool,
    /// DescribeGroups 6: an unknown group gets GROUP_ID_NOT_FOUND. In older versions it has the
    /// state "Dead" and no error (KIP-1043).
    pub describe_tells_missing_group: bool,
    /// StreamsGroupHeartbeat 1: the response can ask for a description of the topology (KIP-1331),
    /// and have the status MISSING_CLIENT_TAGS.
    pub streams_descriptions_and_tags: bool,

    /// InitProducerId 4, and AddPartitionsToTxn, AddOffsetsToTxn and EndTxn 2: a fenced producer
    /// gets PRODUCER_FENCED. In older versions it gets INVALID_PRODUCER_EPOCH.
    pub txn_fencing: bool,
    /// AddPartitionsToTxn 4: brokers send the request, for several transactions. Older versions
    /// come from clients.
    pub txn_from_broker: bool,
    /// AddPartitionsToTxn 5, Produce 11 and TxnOffsetCommit 4: a partition that is not in the
    /// transaction gets TRANSACTION_ABORTABLE. In older versions it gets INVALID_TXN_STATE.
    pub txn_abortable: bool,
    /// Produce 12 and TxnOffsetCommit 5: the first write to a partition adds it to the transaction.
    /// In older versions, the producer has added it before (KIP-890).
    pub txn_adds_partitions: bool,
    /// TxnOffsetCommit 6: an old member epoch gets STALE_MEMBER_EPOCH. In older versions it gets
    /// ILLEGAL_GENERATION (KIP-1319).
    pub txn_tells_stale_member: bool,
    /// EndTxn 5: the producer continues in a new epoch after each transaction (KIP-890).
    pub txn_bumps_epoch: bool,
    /// CreateTopics 6, DeleteTopics 5 and CreatePartitions 3: a topic beyond the quota gets
    /// THROTTLING_QUOTA_EXCEEDED (KIP-599).
    pub refuses_mutations: bool,
}

impl VersionFlags {
    /// Returns the meaning of `version` of the request `key`.
    pub fn of(key: ApiKey, version: i16) -> VersionFlags {
        let from = |of: ApiKey, first: i16| key == of && version >= first;
        VersionFlags {
            metadata_empty_means_all: key == ApiKey::Metadata && version == 0,
            metadata_omits_offline_replicas: key == ApiKey::Metadata && version == 0,
            metadata_topic_ids: from(ApiKey::Metadata, 12),
            produce_zstd: from(ApiKey::Produce, 7),
            produce_topic_ids: from(ApiKey::Produce, 13),
            fetch_topic_ids: from(ApiKey::Fetch, 13),
            fetch_followers: from(ApiKey::Fetch, 11),
            list_offsets_lowest: if key == ApiKey::ListOffsets {
                lowest_timestamp(version)
            } else {
                0
            },
            list_offsets_knows_new_leaders: from(ApiKey::ListOffsets, 5),
            join_needs_member_id: from(ApiKey::JoinGroup, 4),
            join_skips_assignment: from(ApiKey::JoinGroup, 9),
            sync_names_protocol: from(ApiKey::SyncGroup, 5),
            commit_tells_missing_group: from(ApiKey::OffsetCommit, 9)
                || from(ApiKey::TxnOffsetCommit, 6),
            commit_lacks_member_epoch: key == ApiKey::OffsetCommit && version < 9,
            heartbeat_needs_member_id: from(ApiKey::ConsumerGroupHeartbeat, 1),
            fetch_offsets_tells_group_error: from(ApiKey::OffsetFetch, 2),
            offsets_topic_ids: from(ApiKey::OffsetCommit, 10)
                || from(ApiKey::OffsetFetch, 10)
                || from(ApiKey::TxnOffsetCommit, 6),
            list_all_resources: from(ApiKey::ListConfigResources, 1),
            describe_tells_missing_group: from(ApiKey::DescribeGroups, 6),
            streams_descriptions_and_tags: from(ApiKey::StreamsGroupHeartbeat, 1),
            txn_fencing: from(ApiKey::InitProducerId, 4)
                || from(ApiKey::AddPartitionsToTxn, 2)
                || from(ApiKey::AddOffsetsToTxn, 2)
                || from(ApiKey::EndTxn, 2),
            txn_from_broker: from(ApiKey::AddPartitionsToTxn, 4),
            txn_abortable: from(ApiKey::AddPartitionsToTxn, 5)
                || from(ApiKey::Produce, 11)
                || from(ApiKey::TxnOffsetCommit, 4),
            txn_adds_partitions: from(ApiKey::Produce, 12) || from(ApiKey::TxnOffsetCommit, 5),
            txn_tells_stale_member: from(ApiKey::TxnOffsetCommit, 6),
            txn_bumps_epoch: from(ApiKey::EndTxn, 5),
            refuses_mutations: from(ApiKey::CreateTopics, 6)
                || from(ApiKey::DeleteTopics, 5)
                || from(ApiKey::CreatePartitions, 3),
        }
    }

    /// Returns an error in a transaction as this version knows it.
    pub fn txn_error(self, error: ErrorCode) -> ErrorCode {
        match error {
            ErrorCode::PRODUCER_FENCED if !self.txn_fencing => ErrorCode::INVALID_PRODUCER_EPOCH,
            ErrorCode::TRANSACTION_ABORTABLE if !self.txn_abortable => ErrorCode::INVALID_TXN_STATE,
            ErrorCode::STALE_MEMBER_EPOCH if !self.txn_tells_stale_member => {
                ErrorCode::ILLEGAL_GENERATION
            }
            other => other,
        }
    }
}

fn lowest_timestamp(version: i16) -> i64 {
    match version {
        ..=6 => -2,
        7 => -3,
        8 => -4,
        9 | 10 => -5,
        _ => -6,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn special_timestamps_come_with_their_versions() {
        let lowest = |version| VersionFlags::of(ApiKey::ListOffsets, version).list_offsets_lowest;
        assert_eq!([1, 6, 7, 8, 9, 10, 11].map(lowest), [-2, -2, -3, -4, -5, -5, -6]);
    }

    #[test]
    fn only_version_0_of_metadata_takes_an_empty_list_for_all() {
        assert!(VersionFlags::of(ApiKey::Metadata, 0).metadata_empty_means_all);
        assert!(!VersionFlags::of(ApiKey::Metadata, 1).metadata_empty_means_all);
        assert!(!VersionFlags::of(ApiKey::Fetch, 0).metadata_empty_means_all);
    }

    #[test]
    fn topic_ids_may_be_used_in_metadata_from_version_12_on() {
        assert_eq!(
            [9, 10, 11, 12, 13].map(|v| VersionFlags::of(ApiKey::Metadata, v).metadata_topic_ids),
            [false, false, false, true, true]
        );
    }
}
