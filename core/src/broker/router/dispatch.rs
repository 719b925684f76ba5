//! The part that handles each API. Requests that read only the metadata, or several parts, are in [`api`].

use quipu_membership::asks_for_balancer;
use quipu_protocol::wire::{ErrorCode, Request as Api};
use quipu_step::authorization::refusals::refusal;
use quipu_step::request_context::RequestContext;

use crate::broker::api;
use crate::broker::router::{Router, node_view};

impl Router {
    /// Passes a request to its handler.
    #[expect(clippy::too_many_lines, reason = "one line for each API")]
    pub(crate) fn dispatch(&mut self, context: RequestContext, api: Api) {
        let Router {
            metadata, replicas, controller, coordinators, membership, client_metrics, ..
        } = self;

        match api {
            Api::Fetch(_)
            | Api::ListOffsets(_)
            | Api::OffsetForLeaderEpoch(_)
            | Api::DeleteRecords(_)
            | Api::DescribeProducers(_)
            | Api::DescribeLogDirs(_)
            | Api::AlterReplicaLogDirs(_) => replicas.handle_request(context, metadata, api),

            Api::JoinGroup(_)
            | Api::SyncGroup(_)
            | Api::Heartbeat(_)
            | Api::LeaveGroup(_)
            | Api::ConsumerGroupHeartbeat(_)
            | Api::ConsumerGroupDescribe(_)
            | Api::ShareGroupHeartbeat(_)
            | Api::ShareGroupDescribe(_)
            | Api::StreamsGroupHeartbeat(_)
            | Api::StreamsGroupDescribe(_)
            | Api::StreamsGroupTopologyDescriptionUpdate(_)
            | Api::DescribeGroups(_)
            | Api::ListGroups(_)
            | Api::OffsetCommit(_)
            | Api::OffsetFetch(_)
            | Api::OffsetDelete(_)
            | Api::ShareFetch(_)
            | Api::ShareAcknowledge(_)
            | Api::DescribeShareGroupOffsets(_)
            | Api::AlterShareGroupOffsets(_)
            | Api::DeleteShareGroupOffsets(_)
            | Api::DeleteGroups(_)
            | Api::InitProducerId(_)
            | Api::AddPartitionsToTxn(_)
            | Api::AddOffsetsToTxn(_)
            | Api::EndTxn(_)
            | Api::DescribeTransactions(_)
            | Api::ListTransactions(_)
            | Api::TxnOffsetCommit(_)
            | Api::WriteTxnMarkers(_) => {
                coordinators.handle_request(context, metadata, replicas, api)
            }

            Api::DescribeConfigs(request) if !asks_for_balancer(&request) => {
                api::describe_configs::handle(context, self, request)
            }

            Api::CreateTopics(_)
            | Api::DeleteTopics(_)
            | Api::CreatePartitions(_)
            | Api::ElectLeaders(_)
            | Api::AlterPartitionReassignments(_)
            | Api::AddRaftVoter(_)
            | Api::RemoveRaftVoter(_)
            | Api::UnregisterBroker(_)
            | Api::UnregisterController(_)
            | Api::UpdateFeatures(_)
            | Api::AlterConfigs(_)
            | Api::IncrementalAlterConfigs(_)
            | Api::CreateAcls(_)
            | Api::DeleteAcls(_)
            | Api::AlterClientQuotas(_)
            | Api::AlterUserScramCredentials(_)
            | Api::CreateDelegationToken(_)
            | Api::RenewDelegationToken(_)
            | Api::ExpireDelegationToken(_)
            | Api::DescribeConfigs(_) => {
                controller.handle_request(context, metadata, node_view(membership, replicas), api)
            }

            Api::DescribeQuorum(request) => {
                membership.handle_describe_quorum(context, metadata, replicas, &request)
            }

            Api::Metadata(request) => {
                api::metadata::handle(context, metadata, replicas, controller, membership, request)
            }
            Api::DescribeTopicPartitions(request) => {
                api::describe_topic_partitions::handle(context, metadata, replicas, request)
            }
            Api::ListPartitionReassignments(request) => {
                api::list_partition_reassignments::handle(context, metadata, &request)
            }
            Api::DescribeCluster(request) => {
                api::describe_cluster::handle(context, metadata, membership, request)
            }
            Api::ListConfigResources(request) => {
                api::list_config_resources::handle(context, metadata, &request)
            }
            Api::GetTelemetrySubscriptions(request) => api::get_telemetry_subscriptions::handle(
                context,
                metadata,
                client_metrics,
                &request,
            ),
            Api::DescribeAcls(request) => api::describe_acls::handle(context, metadata, request),
            Api::DescribeClientQuotas(request) => {
                api::describe_client_quotas::handle(context, metadata, request)
            }
            Api::DescribeUserScramCredentials(request) => {
                api::describe_user_scram_credentials::handle(context, metadata, request)
            }
            Api::DescribeDelegationToken(request) => {
                api::describe_delegation_token::handle(context, metadata, request)
            }
            Api::FindCoordinator(request) => api::find_coordinator::handle(
                context,
                metadata,
                replicas,
                controller,
                coordinators,
                membership,
                request,
            ),
            Api::SaslHandshake(_) | Api::SaslAuthenticate(_) => {
                // On a listener with SASL, the connection answers them itself.
                let why =
                    "This listener does not use SASL; correct security.protocol of the client.";
                context.reply(metadata, refusal(&api, ErrorCode::ILLEGAL_SASL_STATE, why))
            }
            Api::ApiVersions(_) | Api::Produce(_) | Api::PushTelemetry(_) => {
                context.refuse_misrouted()
            }
        }
    }
}
