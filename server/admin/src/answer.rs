//! Converts a response to the type that its request expects.

use quipu_protocol::wire::Response;

/// The conversion of any response to one of type `R`.
pub trait Answer<R> {
    /// Returns the response, or `None` if it has another type.
    fn into_answer(self) -> Option<R>;
}

impl Answer<Response> for Response {
    fn into_answer(self) -> Option<Response> {
        Some(self)
    }
}

macro_rules! answers {
    ($($name:ident: $module:ident::$type:ident,)*) => {$(
        impl Answer<quipu_protocol::wire::messages::$module::$type> for Response {
            fn into_answer(self) -> Option<quipu_protocol::wire::messages::$module::$type> {
                match self {
                    Response::$name(answer) => Some(answer),
                    _ => None,
                }
            }
        }
    )*};
}

answers! {
    ApiVersions: api_versions::ApiVersionsResponse,
    Metadata: metadata::MetadataResponse,
    CreateTopics: create_topics::CreateTopicsResponse,
    DeleteTopics: delete_topics::DeleteTopicsResponse,
    DeleteRecords: delete_records::DeleteRecordsResponse,
    CreatePartitions: create_partitions::CreatePartitionsResponse,
    IncrementalAlterConfigs: incremental_alter_configs::IncrementalAlterConfigsResponse,
    AlterPartitionReassignments: alter_partition_reassignments::AlterPartitionReassignmentsResponse,
    ListPartitionReassignments: list_partition_reassignments::ListPartitionReassignmentsResponse,
    UnregisterBroker: unregister_broker::UnregisterBrokerResponse,
    ElectLeaders: elect_leaders::ElectLeadersResponse,
    DescribeLogDirs: describe_log_dirs::DescribeLogDirsResponse,
    AlterReplicaLogDirs: alter_replica_log_dirs::AlterReplicaLogDirsResponse,
    DescribeConfigs: describe_configs::DescribeConfigsResponse,
    DescribeTopicPartitions: describe_topic_partitions::DescribeTopicPartitionsResponse,
    FindCoordinator: find_coordinator::FindCoordinatorResponse,
    Fetch: fetch::FetchResponse,
    InitProducerId: init_producer_id::InitProducerIdResponse,
    ListOffsets: list_offsets::ListOffsetsResponse,
    ListGroups: list_groups::ListGroupsResponse,
    DescribeGroups: describe_groups::DescribeGroupsResponse,
    DescribeShareGroupOffsets: describe_share_group_offsets::DescribeShareGroupOffsetsResponse,
    AlterShareGroupOffsets: alter_share_group_offsets::AlterShareGroupOffsetsResponse,
    DeleteGroups: delete_groups::DeleteGroupsResponse,
    OffsetFetch: offset_fetch::OffsetFetchResponse,
    OffsetForLeaderEpoch: offset_for_leader_epoch::OffsetForLeaderEpochResponse,
    OffsetCommit: offset_commit::OffsetCommitResponse,
    ListTransactions: list_transactions::ListTransactionsResponse,
    DescribeTransactions: describe_transactions::DescribeTransactionsResponse,
    DescribeProducers: describe_producers::DescribeProducersResponse,
    WriteTxnMarkers: write_txn_markers::WriteTxnMarkersResponse,
    DescribeAcls: describe_acls::DescribeAclsResponse,
    CreateAcls: create_acls::CreateAclsResponse,
    DeleteAcls: delete_acls::DeleteAclsResponse,
    DescribeClientQuotas: describe_client_quotas::DescribeClientQuotasResponse,
    AlterClientQuotas: alter_client_quotas::AlterClientQuotasResponse,
    DescribeUserScramCredentials:
        describe_user_scram_credentials::DescribeUserScramCredentialsResponse,
    AlterUserScramCredentials: alter_user_scram_credentials::AlterUserScramCredentialsResponse,
    AddRaftVoter: add_raft_voter::AddRaftVoterResponse,
    RemoveRaftVoter: remove_raft_voter::RemoveRaftVoterResponse,
}
