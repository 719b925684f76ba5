//! The table of all requests: keys, accepted versions, advertised versions, and the first flexible
//! version.

use std::fmt;
use std::ops::RangeInclusive;

use crate::wire::fault::WireError;
use crate::wire::field::Field;
use crate::wire::field_context::At;
use crate::wire::messages as m;
use crate::wire::out::Out;
use crate::wire::reader::Reader;
use crate::wire::schema_rows::Rows;

/// Generates [`ApiKey`], [`Request`] and [`Response`] from the table, and the code that finds the
/// messages of a key.
macro_rules! apis {
    ($(
        $name:ident = $key:literal: $request:ty, $response:ty,
        accepts $accepted:expr, advertises $advertised:expr, flexible $flexible:expr;
    )*) => {
        /// A kind of request that this broker supports, by its name in Kafka.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i16)]
        pub enum ApiKey {
            $(
                #[doc = concat!("`", stringify!($name), "`, key ", $key, ".")]
                $name = $key,
            )*
        }

        impl ApiKey {
            /// All keys, in ascending order.
            pub const ALL: &[ApiKey] = &[$(ApiKey::$name),*];

            /// Returns the key with this number, or `None` if it is unknown.
            pub fn from_number(number: i16) -> Option<ApiKey> {
                match number {
                    $($key => Some(ApiKey::$name),)*
                    _ => None,
                }
            }

            /// Returns Kafka's name for the request, such as `Produce`.
            pub fn name(self) -> &'static str {
                match self {
                    $(ApiKey::$name => stringify!($name),)*
                }
            }

            /// Returns the versions that can be decoded.
            pub fn accepted(self) -> RangeInclusive<i16> {
                match self {
                    $(ApiKey::$name => $accepted,)*
                }
            }

            /// Returns the versions in ApiVersions responses. These are the accepted versions,
            /// except for Produce: old versions of librdkafka only compress if they see versions
            /// 0-2 (KAFKA-18659).
            pub fn advertised(self) -> RangeInclusive<i16> {
                match self {
                    $(ApiKey::$name => $advertised,)*
                }
            }

            fn flexible_from(self) -> Option<i16> {
                match self {
                    $(ApiKey::$name => $flexible,)*
                }
            }
        }

        /// A request of any kind and version.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Request {
            $(
                #[doc = concat!("`", stringify!($name), "`.")]
                $name($request),
            )*
        }

        impl Request {
            /// Returns the key of the request.
            pub fn key(&self) -> ApiKey {
                match self {
                    $(Request::$name(_) => ApiKey::$name,)*
                }
            }

            pub(crate) fn read(key: ApiKey, version: i16, input: &mut Reader<'_>) -> Result<Request, WireError> {
                let at = key.at(version);
                match key {
                    $(ApiKey::$name => Field::read(input, at).map(Request::$name),)*
                }
            }

            pub(crate) fn write(&self, version: i16, out: &mut Out) -> Result<(), WireError> {
                let at = self.key().at(version);
                match self {
                    $(Request::$name(body) => body.write(out, at),)*
                }
            }
        }

        /// A response of any kind and version.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Response {
            $(
                #[doc = concat!("`", stringify!($name), "`.")]
                $name($response),
            )*
        }

        impl Response {
            /// Returns a response whose fields all have their defaults.
            pub fn empty(key: ApiKey) -> Response {
                match key {
                    $(ApiKey::$name => Response::$name(Default::default()),)*
                }
            }

            /// Returns the key of the response.
            pub fn key(&self) -> ApiKey {
                match self {
                    $(Response::$name(_) => ApiKey::$name,)*
                }
            }

            pub(crate) fn read(key: ApiKey, version: i16, input: &mut Reader<'_>) -> Result<Response, WireError> {
                let at = key.at(version);
                match key {
                    $(ApiKey::$name => Field::read(input, at).map(Response::$name),)*
                }
            }

            pub(crate) fn write(&self, version: i16, out: &mut Out) -> Result<(), WireError> {
                let at = self.key().at(version);
                match self {
                    $(Response::$name(body) => body.write(out, at),)*
                }
            }
        }

        $(
            impl TryFrom<Response> for $response {
                type Error = ApiKey;

                /// Fails with the key of a response of another kind.
                fn try_from(response: Response) -> Result<$response, ApiKey> {
                    match response {
                        Response::$name(body) => Ok(body),
                        other => Err(other.key()),
                    }
                }
            }

            impl From<$request> for Request {
                fn from(body: $request) -> Request {
                    Request::$name(body)
                }
            }

            impl From<$response> for Response {
                fn from(body: $response) -> Response {
                    Response::$name(body)
                }
            }
        )*

        /// Returns the schemas of a request and its response.
        pub(crate) fn rows(key: ApiKey, version: i16) -> (Rows, Rows) {
            let at = key.at(version);
            let mut request = Rows::default();
            let mut response = Rows::default();

            match key {
                $(ApiKey::$name => {
                    <$request>::rows(&mut request, at);
                    <$response>::rows(&mut response, at);
                })*
            }
            (request, response)
        }
    };
}

apis! {
    Produce = 0: m::produce::ProduceRequest, m::produce::ProduceResponse,
        accepts 3..=13, advertises 0..=13, flexible Some(9);
    Fetch = 1: m::fetch::FetchRequest, m::fetch::FetchResponse,
        accepts 4..=18, advertises 4..=18, flexible Some(12);
    ListOffsets = 2: m::list_offsets::ListOffsetsRequest, m::list_offsets::ListOffsetsResponse,
        accepts 1..=11, advertises 1..=11, flexible Some(6);
    Metadata = 3: m::metadata::MetadataRequest, m::metadata::MetadataResponse,
        accepts 0..=13, advertises 0..=13, flexible Some(9);
    OffsetCommit = 8: m::offset_commit::OffsetCommitRequest, m::offset_commit::OffsetCommitResponse,
        accepts 2..=10, advertises 2..=10, flexible Some(8);
    OffsetFetch = 9: m::offset_fetch::OffsetFetchRequest, m::offset_fetch::OffsetFetchResponse,
        accepts 1..=10, advertises 1..=10, flexible Some(6);
    FindCoordinator = 10: m::find_coordinator::FindCoordinatorRequest, m::find_coordinator::FindCoordinatorResponse,
        accepts 0..=6, advertises 0..=6, flexible Some(3);
    JoinGroup = 11: m::join_group::JoinGroupRequest, m::join_group::JoinGroupResponse,
        accepts 0..=9, advertises 0..=9, flexible Some(6);
    Heartbeat = 12: m::heartbeat::HeartbeatRequest, m::heartbeat::HeartbeatResponse,
        accepts 0..=4, advertises 0..=4, flexible Some(4);
    LeaveGroup = 13: m::leave_group::LeaveGroupRequest, m::leave_group::LeaveGroupResponse,
        accepts 0..=5, advertises 0..=5, flexible Some(4);
    SyncGroup = 14: m::sync_group::SyncGroupRequest, m::sync_group::SyncGroupResponse,
        accepts 0..=5, advertises 0..=5, flexible Some(4);
    DescribeGroups = 15: m::describe_groups::DescribeGroupsRequest, m::describe_groups::DescribeGroupsResponse,
        accepts 0..=6, advertises 0..=6, flexible Some(5);
    ListGroups = 16: m::list_groups::ListGroupsRequest, m::list_groups::ListGroupsResponse,
        accepts 0..=5, advertises 0..=5, flexible Some(3);
    SaslHandshake = 17: m::sasl_handshake::SaslHandshakeRequest, m::sasl_handshake::SaslHandshakeResponse,
        accepts 0..=1, advertises 0..=1, flexible None;
    ApiVersions = 18: m::api_versions::ApiVersionsRequest, m::api_versions::ApiVersionsResponse,
        accepts 0..=5, advertises 0..=5, flexible Some(3);
    CreateTopics = 19: m::create_topics::CreateTopicsRequest, m::create_topics::CreateTopicsResponse,
        accepts 2..=7, advertises 2..=7, flexible Some(5);
    DeleteTopics = 20: m::delete_topics::DeleteTopicsRequest, m::delete_topics::DeleteTopicsResponse,
        accepts 1..=6, advertises 1..=6, flexible Some(4);
    DeleteRecords = 21: m::delete_records::DeleteRecordsRequest, m::delete_records::DeleteRecordsResponse,
        accepts 0..=2, advertises 0..=2, flexible Some(2);
    InitProducerId = 22: m::init_producer_id::InitProducerIdRequest, m::init_producer_id::InitProducerIdResponse,
        accepts 0..=5, advertises 0..=5, flexible Some(2);
    OffsetForLeaderEpoch = 23: m::offset_for_leader_epoch::OffsetForLeaderEpochRequest, m::offset_for_leader_epoch::OffsetForLeaderEpochResponse,
        accepts 2..=4, advertises 2..=4, flexible Some(4);
    AddPartitionsToTxn = 24: m::add_partitions_to_txn::AddPartitionsToTxnRequest, m::add_partitions_to_txn::AddPartitionsToTxnResponse,
        accepts 0..=5, advertises 0..=5, flexible Some(3);
    AddOffsetsToTxn = 25: m::add_offsets_to_txn::AddOffsetsToTxnRequest, m::add_offsets_to_txn::AddOffsetsToTxnResponse,
        accepts 0..=4, advertises 0..=4, flexible Some(3);
    EndTxn = 26: m::end_txn::EndTxnRequest, m::end_txn::EndTxnResponse,
        accepts 0..=5, advertises 0..=5, flexible Some(3);
    WriteTxnMarkers = 27: m::write_txn_markers::WriteTxnMarkersRequest, m::write_txn_markers::WriteTxnMarkersResponse,
        accepts 1..=2, advertises 1..=2, flexible Some(1);
    TxnOffsetCommit = 28: m::txn_offset_commit::TxnOffsetCommitRequest, m::txn_offset_commit::TxnOffsetCommitResponse,
        accepts 0..=6, advertises 0..=6, flexible Some(3);
    DescribeAcls = 29: m::describe_acls::DescribeAclsRequest, m::describe_acls::DescribeAclsResponse,
        accepts 1..=3, advertises 1..=3, flexible Some(2);
    CreateAcls = 30: m::create_acls::CreateAclsRequest, m::create_acls::CreateAclsResponse,
        accepts 1..=3, advertises 1..=3, flexible Some(2);
    DeleteAcls = 31: m::delete_acls::DeleteAclsRequest, m::delete_acls::DeleteAclsResponse,
        accepts 1..=3, advertises 1..=3, flexible Some(2);
    DescribeConfigs = 32: m::describe_configs::DescribeConfigsRequest, m::describe_configs::DescribeConfigsResponse,
        accepts 1..=4, advertises 1..=4, flexible Some(4);
    AlterConfigs = 33: m::alter_configs::AlterConfigsRequest, m::alter_configs::AlterConfigsResponse,
        accepts 0..=2, advertises 0..=2, flexible Some(2);
    AlterReplicaLogDirs = 34: m::alter_replica_log_dirs::AlterReplicaLogDirsRequest, m::alter_replica_log_dirs::AlterReplicaLogDirsResponse,
        accepts 1..=2, advertises 1..=2, flexible Some(2);
    DescribeLogDirs = 35: m::describe_log_dirs::DescribeLogDirsRequest, m::describe_log_dirs::DescribeLogDirsResponse,
        accepts 1..=5, advertises 1..=5, flexible Some(2);
    SaslAuthenticate = 36: m::sasl_authenticate::SaslAuthenticateRequest, m::sasl_authenticate::SaslAuthenticateResponse,
        accepts 0..=2, advertises 0..=2, flexible Some(2);
    CreatePartitions = 37: m::create_partitions::CreatePartitionsRequest, m::create_partitions::CreatePartitionsResponse,
        accepts 0..=3, advertises 0..=3, flexible Some(2);
    CreateDelegationToken = 38: m::create_delegation_token::CreateDelegationTokenRequest, m::create_delegation_token::CreateDelegationTokenResponse,
        accepts 1..=3, advertises 1..=3, flexible Some(2);
    RenewDelegationToken = 39: m::renew_delegation_token::RenewDelegationTokenRequest, m::renew_delegation_token::RenewDelegationTokenResponse,
        accepts 1..=2, advertises 1..=2, flexible Some(2);
    ExpireDelegationToken = 40: m::expire_delegation_token::ExpireDelegationTokenRequest, m::expire_delegation_token::ExpireDelegationTokenResponse,
        accepts 1..=2, advertises 1..=2, flexible Some(2);
    DescribeDelegationToken = 41: m::describe_delegation_token::DescribeDelegationTokenRequest, m::describe_delegation_token::DescribeDelegationTokenResponse,
        accepts 1..=3, advertises 1..=3, flexible Some(2);
    DeleteGroups = 42: m::delete_groups::DeleteGroupsRequest, m::delete_groups::DeleteGroupsResponse,
        accepts 0..=3, advertises 0..=3, flexible Some(2);
    ElectLeaders = 43: m::elect_leaders::ElectLeadersRequest, m::elect_leaders::ElectLeadersResponse,
        accepts 0..=2, advertises 0..=2, flexible Some(2);
    IncrementalAlterConfigs = 44: m::incremental_alter_configs::IncrementalAlterConfigsRequest, m::incremental_alter_configs::IncrementalAlterConfigsResponse,
        accepts 0..=1, advertises 0..=1, flexible Some(1);
    AlterPartitionReassignments = 45: m::alter_partition_reassignments::AlterPartitionReassignmentsRequest, m::alter_partition_reassignments::AlterPartitionReassignmentsResponse,
        accepts 0..=1, advertises 0..=1, flexible Some(0);
    ListPartitionReassignments = 46: m::list_partition_reassignments::ListPartitionReassignmentsRequest, m::list_partition_reassignments::ListPartitionReassignmentsResponse,
        accepts 0..=0, advertises 0..=0, flexible Some(0);
    OffsetDelete = 47: m::offset_delete::OffsetDeleteRequest, m::offset_delete::OffsetDeleteResponse,
        accepts 0..=0, advertises 0..=0, flexible None;
    DescribeClientQuotas = 48: m::describe_client_quotas::DescribeClientQuotasRequest, m::describe_client_quotas::DescribeClientQuotasResponse,
        accepts 0..=1, advertises 0..=1, flexible Some(1);
    AlterClientQuotas = 49: m::alter_client_quotas::AlterClientQuotasRequest, m::alter_client_quotas::AlterClientQuotasResponse,
        accepts 0..=1, advertises 0..=1, flexible Some(1);
    DescribeUserScramCredentials = 50: m::describe_user_scram_credentials::DescribeUserScramCredentialsRequest, m::describe_user_scram_credentials::DescribeUserScramCredentialsResponse,
        accepts 0..=0, advertises 0..=0, flexible Some(0);
    AlterUserScramCredentials = 51: m::alter_user_scram_credentials::AlterUserScramCredentialsRequest, m::alter_user_scram_credentials::AlterUserScramCredentialsResponse,
        accepts 0..=0, advertises 0..=0, flexible Some(0);
    DescribeQuorum = 55: m::describe_quorum::DescribeQuorumRequest, m::describe_quorum::DescribeQuorumResponse,
        accepts 0..=2, advertises 0..=2, flexible Some(0);
    UpdateFeatures = 57: m::update_features::UpdateFeaturesRequest, m::update_features::UpdateFeaturesResponse,
        accepts 0..=2, advertises 0..=2, flexible Some(0);
    DescribeCluster = 60: m::describe_cluster::DescribeClusterRequest, m::describe_cluster::DescribeClusterResponse,
        accepts 0..=2, advertises 0..=2, flexible Some(0);
    DescribeProducers = 61: m::describe_producers::DescribeProducersRequest, m::describe_producers::DescribeProducersResponse,
        accepts 0..=0, advertises 0..=0, flexible Some(0);
    UnregisterBroker = 64: m::unregister_broker::UnregisterBrokerRequest, m::unregister_broker::UnregisterBrokerResponse,
        accepts 0..=0, advertises 0..=0, flexible Some(0);
    DescribeTransactions = 65: m::describe_transactions::DescribeTransactionsRequest, m::describe_transactions::DescribeTransactionsResponse,
        accepts 0..=0, advertises 0..=0, flexible Some(0);
    ListTransactions = 66: m::list_transactions::ListTransactionsRequest, m::list_transactions::ListTransactionsResponse,
        accepts 0..=2, advertises 0..=2, flexible Some(0);
    ConsumerGroupHeartbeat = 68: m::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest, m::consumer_group_heartbeat::ConsumerGroupHeartbeatResponse,
        accepts 0..=1, advertises 0..=1, flexible Some(0);
    ConsumerGroupDescribe = 69: m::consumer_group_describe::ConsumerGroupDescribeRequest, m::consumer_group_describe::ConsumerGroupDescribeResponse,
        accepts 0..=1, advertises 0..=1, flexible Some(0);
    GetTelemetrySubscriptions = 71: m::get_telemetry_subscriptions::GetTelemetrySubscriptionsRequest, m::get_telemetry_subscriptions::GetTelemetrySubscriptionsResponse,
        accepts 0..=0, advertises 0..=0, flexible Some(0);
    PushTelemetry = 72: m::push_telemetry::PushTelemetryRequest, m::push_telemetry::PushTelemetryResponse,
        accepts 0..=0, advertises 0..=0, flexible Some(0);
    ListConfigResources = 74: m::list_config_resources::ListConfigResourcesRequest, m::list_config_resources::ListConfigResourcesResponse,
        accepts 0..=1, advertises 0..=1, flexible Some(0);
    DescribeTopicPartitions = 75: m::describe_topic_partitions::DescribeTopicPartitionsRequest, m::describe_topic_partitions::DescribeTopicPartitionsResponse,
        accepts 0..=0, advertises 0..=0, flexible Some(0);
    ShareGroupHeartbeat = 76: m::share_group_heartbeat::ShareGroupHeartbeatRequest, m::share_group_heartbeat::ShareGroupHeartbeatResponse,
        accepts 1..=1, advertises 1..=1, flexible Some(0);
    ShareGroupDescribe = 77: m::share_group_describe::ShareGroupDescribeRequest, m::share_group_describe::ShareGroupDescribeResponse,
        accepts 1..=1, advertises 1..=1, flexible Some(0);
    ShareFetch = 78: m::share_fetch::ShareFetchRequest, m::share_fetch::ShareFetchResponse,
        accepts 1..=2, advertises 1..=2, flexible Some(0);
    ShareAcknowledge = 79: m::share_acknowledge::ShareAcknowledgeRequest, m::share_acknowledge::ShareAcknowledgeResponse,
        accepts 1..=2, advertises 1..=2, flexible Some(0);
    AddRaftVoter = 80: m::add_raft_voter::AddRaftVoterRequest, m::add_raft_voter::AddRaftVoterResponse,
        accepts 0..=1, advertises 0..=1, flexible Some(0);
    RemoveRaftVoter = 81: m::remove_raft_voter::RemoveRaftVoterRequest, m::remove_raft_voter::RemoveRaftVoterResponse,
        accepts 0..=0, advertises 0..=0, flexible Some(0);
    StreamsGroupHeartbeat = 88: m::streams_group_heartbeat::StreamsGroupHeartbeatRequest, m::streams_group_heartbeat::StreamsGroupHeartbeatResponse,
        accepts 0..=1, advertises 0..=1, flexible Some(0);
    StreamsGroupDescribe = 89: m::streams_group_describe::StreamsGroupDescribeRequest, m::streams_group_describe::StreamsGroupDescribeResponse,
        accepts 0..=1, advertises 0..=1, flexible Some(0);
    DescribeShareGroupOffsets = 90: m::describe_share_group_offsets::DescribeShareGroupOffsetsRequest, m::describe_share_group_offsets::DescribeShareGroupOffsetsResponse,
        accepts 0..=1, advertises 0..=1, flexible Some(0);
    AlterShareGroupOffsets = 91: m::alter_share_group_offsets::AlterShareGroupOffsetsRequest, m::alter_share_group_offsets::AlterShareGroupOffsetsResponse,
        accepts 0..=0, advertises 0..=0, flexible Some(0);
    DeleteShareGroupOffsets = 92: m::delete_share_group_offsets::DeleteShareGroupOffsetsRequest, m::delete_share_group_offsets::DeleteShareGroupOffsetsResponse,
        accepts 0..=0, advertises 0..=0, flexible Some(0);
    StreamsGroupTopologyDescriptionUpdate = 93: m::streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateRequest, m::streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateResponse,
        accepts 0..=0, advertises 0..=0, flexible Some(0);
    UnregisterController = 94: m::unregister_controller::UnregisterControllerRequest, m::unregister_controller::UnregisterControllerResponse,
        accepts 0..=0, advertises 0..=0, flexible Some(0);
}

impl ApiKey {
    /// Returns the number on the wire.
    pub fn number(self) -> i16 {
        self as i16
    }

    /// Returns true if the version is flexible, with compact lengths and tagged fields (KIP-482).
    pub fn flexible(self, version: i16) -> bool {
        self.flexible_from().is_some_and(|from| version >= from)
    }

    /// Returns the version of the request header: 2 for flexible requests, 1 for others.
    pub fn request_header_version(self, version: i16) -> i16 {
        if self.flexible(version) { 2 } else { 1 }
    }

    /// Returns the version of the response header: 1 for flexible responses, 0 for others.
    /// ApiVersions responses always have version 0, because the client does not know yet which
    /// version it will get (KIP-511).
    pub fn response_header_version(self, version: i16) -> i16 {
        i16::from(self != ApiKey::ApiVersions && self.flexible(version))
    }

    fn at(self, version: i16) -> At {
        At::new(version, self.flexible(version))
    }
}

impl fmt::Display for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
