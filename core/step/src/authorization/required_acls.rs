//! What each API needs. An API that is not listed is denied.

use Need::*;
use quipu_base::security::acl::Operation::{DescribeConfigs, Read, Write, *};
use quipu_base::security::acl::ResourceType::{Cluster, Group, TransactionalId, User, *};
use quipu_base::security::acl::{Operation, ResourceType};
use quipu_protocol::wire::ApiKey as K;

/// One condition. Those of an API are checked in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    /// The whole request is refused without this on the cluster, or on the group or transactional
    /// id that it is about.
    Whole(Operation, ResourceType),
    /// Each resource of this type in the request's list is refused without this.
    Each(Operation, ResourceType),
    /// With this on the cluster, the conditions after it do not apply.
    UnlessCluster(Operation),
    /// A producer without a transactional id may write to some topic, or has `IdempotentWrite`.
    Idempotence,
    /// Each topic that would be created on first use needs `Create`.
    AutoCreation,
    /// The whole request is refused without `Describe` on each topic that it subscribes to by name.
    Subscription,
    /// The versions that only brokers send need `ClusterAction`, and nothing else.
    BrokersVersions,
    /// The response is reduced to what the client may describe: see `visibility.rs`.
    Visible,
    /// The handler decides, since the resources are in its state: a session, a share group's
    /// topics, or the tokens.
    ByHandler,
}

const MEMBER: &[Need] = &[Whole(Read, Group)];
const LOOKS: &[Need] = &[Whole(Describe, Cluster)];
const OPERATES: &[Need] = &[Whole(Alter, Cluster)];
const CONFIGURES: &[Need] =
    &[Each(AlterConfigs, Topic), Each(AlterConfigs, Group), Each(AlterConfigs, Cluster)];

const NEEDS: &[(K, &[Need])] = &[
    (K::Produce, &[Whole(Write, TransactionalId), Each(Write, Topic)]),
    (K::Fetch, &[ByHandler]),
    (K::ListOffsets, &[Each(Describe, Topic)]),
    (K::Metadata, &[Each(Describe, Topic), Visible, UnlessCluster(Create), AutoCreation]),
    (K::OffsetCommit, &[Whole(Read, Group), Each(Read, Topic)]),
    (K::OffsetFetch, &[Each(Describe, Group), Each(Describe, Topic), Visible]),
    (
        K::FindCoordinator,
        &[Each(Describe, Group), Each(Describe, TransactionalId), Each(ClusterAction, Cluster)],
    ),
    (K::JoinGroup, MEMBER),
    (K::Heartbeat, MEMBER),
    (K::LeaveGroup, MEMBER),
    (K::SyncGroup, MEMBER),
    (K::DescribeGroups, &[Each(Describe, Group), Visible]),
    (K::ListGroups, &[UnlessCluster(Describe), Visible]),
    (K::SaslHandshake, &[]),
    (K::ApiVersions, &[]),
    (K::CreateTopics, &[Visible, UnlessCluster(Create), Each(Create, Topic)]),
    (K::DeleteTopics, &[UnlessCluster(Delete), Each(Describe, Topic), Each(Delete, Topic)]),
    (K::DeleteRecords, &[Each(Delete, Topic)]),
    (K::InitProducerId, &[Whole(Write, TransactionalId), Idempotence]),
    (K::OffsetForLeaderEpoch, &[UnlessCluster(ClusterAction), Each(Describe, Topic)]),
    (K::AddPartitionsToTxn, &[BrokersVersions, Whole(Write, TransactionalId), Each(Write, Topic)]),
    (K::AddOffsetsToTxn, &[Whole(Write, TransactionalId), Whole(Read, Group)]),
    (K::EndTxn, &[Whole(Write, TransactionalId)]),
    (K::WriteTxnMarkers, &[UnlessCluster(Alter), Whole(ClusterAction, Cluster)]),
    (K::TxnOffsetCommit, &[Whole(Write, TransactionalId), Whole(Read, Group), Each(Read, Topic)]),
    (K::DescribeAcls, LOOKS),
    (K::CreateAcls, OPERATES),
    (K::DeleteAcls, OPERATES),
    (
        K::DescribeConfigs,
        &[
            Each(DescribeConfigs, Topic),
            Each(DescribeConfigs, Group),
            Each(DescribeConfigs, Cluster),
        ],
    ),
    (K::AlterConfigs, CONFIGURES),
    (K::AlterReplicaLogDirs, OPERATES),
    (K::DescribeLogDirs, LOOKS),
    (K::SaslAuthenticate, &[]),
    (K::CreatePartitions, &[Each(Alter, Topic)]),
    (K::CreateDelegationToken, &[Whole(CreateTokens, User)]),
    (K::RenewDelegationToken, &[ByHandler]),
    (K::ExpireDelegationToken, &[ByHandler]),
    (K::DescribeDelegationToken, &[ByHandler]),
    (K::DeleteGroups, &[Each(Delete, Group)]),
    (K::ElectLeaders, OPERATES),
    (K::IncrementalAlterConfigs, CONFIGURES),
    (K::AlterPartitionReassignments, OPERATES),
    (K::ListPartitionReassignments, LOOKS),
    (K::OffsetDelete, &[Whole(Delete, Group), Each(Read, Topic)]),
    (K::DescribeClientQuotas, &[Whole(DescribeConfigs, Cluster)]),
    (K::AlterClientQuotas, &[Whole(AlterConfigs, Cluster)]),
    (K::DescribeUserScramCredentials, LOOKS),
    (K::AlterUserScramCredentials, OPERATES),
    (K::DescribeQuorum, LOOKS),
    (K::UpdateFeatures, OPERATES),
    (K::DescribeCluster, &[Visible]),
    (K::DescribeProducers, &[Each(Read, Topic)]),
    (K::UnregisterBroker, OPERATES),
    (K::DescribeTransactions, &[Each(Describe, TransactionalId), Visible]),
    (K::ListTransactions, &[Visible]),
    (K::ConsumerGroupHeartbeat, &[Whole(Read, Group), Subscription]),
    (K::ConsumerGroupDescribe, &[Each(Describe, Group), Visible]),
    (K::GetTelemetrySubscriptions, &[]),
    (K::PushTelemetry, &[]),
    (K::ListConfigResources, &[Whole(DescribeConfigs, Cluster)]),
    (K::DescribeTopicPartitions, &[Each(Describe, Topic), Visible]),
    (K::ShareGroupHeartbeat, &[Whole(Read, Group), Subscription]),
    (K::ShareGroupDescribe, &[Each(Describe, Group), Visible]),
    (K::ShareFetch, &[Whole(Read, Group), ByHandler]),
    (K::ShareAcknowledge, &[Whole(Read, Group), ByHandler]),
    (K::AddRaftVoter, OPERATES),
    (K::RemoveRaftVoter, OPERATES),
    (K::StreamsGroupHeartbeat, &[Whole(Read, Group), Subscription]),
    (K::StreamsGroupDescribe, &[Each(Describe, Group), Visible]),
    (K::DescribeShareGroupOffsets, &[Each(Describe, Group), ByHandler]),
    (K::AlterShareGroupOffsets, &[Whole(Read, Group), Each(Read, Topic)]),
    (K::DeleteShareGroupOffsets, &[Whole(Delete, Group), Each(Read, Topic)]),
    (K::StreamsGroupTopologyDescriptionUpdate, MEMBER),
    (K::UnregisterController, OPERATES),
];

/// Returns what an API needs, or `None` if it is denied.
pub(crate) fn needs(key: K) -> Option<&'static [Need]> {
    NEEDS.iter().find(|(listed, _)| *listed == key).map(|(_, needs)| *needs)
}

#[test]
fn every_api_is_listed_once() {
    assert_eq!(NEEDS.iter().map(|(key, _)| *key).collect::<Vec<_>>(), K::ALL);
}
