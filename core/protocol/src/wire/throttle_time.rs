//! The throttle time of every response.

use crate::wire::api::Response;

/// Finds `throttle_time_ms` of any response. A few have no such field.
macro_rules! throttle_time {
    ($answer:ident: $($name:ident)*) => {
        match $answer {
            $(Response::$name(r) => &mut r.throttle_time_ms,)*
            Response::DescribeQuorum(_) | Response::WriteTxnMarkers(_) => return 0,
            Response::SaslHandshake(_) | Response::SaslAuthenticate(_) => return 0,
        }
    };
}

impl Response {
    /// Raises the throttle time to at least `ms` milliseconds (KIP-219), and returns it.
    pub fn throttle(&mut self, ms: i32) -> i32 {
        let time = throttle_time! {
            self:
            Produce Fetch ListOffsets Metadata OffsetCommit OffsetFetch FindCoordinator JoinGroup
            Heartbeat LeaveGroup SyncGroup DescribeGroups ListGroups ApiVersions CreateTopics
            DeleteTopics DeleteRecords InitProducerId OffsetForLeaderEpoch DescribeConfigs AlterConfigs
            DescribeLogDirs CreatePartitions DeleteGroups ElectLeaders IncrementalAlterConfigs
            AlterPartitionReassignments ListPartitionReassignments OffsetDelete DescribeCluster
            DescribeProducers UnregisterBroker AddRaftVoter RemoveRaftVoter DescribeTopicPartitions
            DescribeAcls CreateAcls DeleteAcls AlterReplicaLogDirs DescribeClientQuotas
            DescribeUserScramCredentials UpdateFeatures ListTransactions ListConfigResources
            AddPartitionsToTxn AddOffsetsToTxn EndTxn TxnOffsetCommit DescribeTransactions
            CreateDelegationToken RenewDelegationToken ExpireDelegationToken DescribeDelegationToken
            GetTelemetrySubscriptions PushTelemetry AlterClientQuotas AlterUserScramCredentials
            ConsumerGroupHeartbeat ConsumerGroupDescribe ShareGroupHeartbeat ShareGroupDescribe ShareFetch
            ShareAcknowledge StreamsGroupHeartbeat StreamsGroupDescribe DescribeShareGroupOffsets
            AlterShareGroupOffsets DeleteShareGroupOffsets StreamsGroupTopologyDescriptionUpdate
            UnregisterController
        };

        *time = ms.max(*time);
        *time
    }
}
