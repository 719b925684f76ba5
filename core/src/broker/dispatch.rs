//! The table of handlers: each API with its function in `api`, and the parts that it needs.

use crate::broker::api;
use crate::broker::controller::balancer;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::wire::Request as Api;

/// The reason to close a connection whose request must not get here.
const NOT_FOR_THE_MACHINE: &str = "this request is answered by the connection, not by the machine";

/// Calls the handler of a request.
#[expect(clippy::too_many_lines, reason = "one arm for each API")]
pub(crate) fn dispatch(context: RequestContext, parts: &mut Parts, api: Api) {
    match api {
        // Records
        Api::Fetch(request) => api::fetch::handle(
            context,
            &parts.metadata,
            &mut parts.logs,
            &mut parts.waiting,
            request,
        ),
        Api::ListOffsets(request) => api::list_offsets::handle(
            context,
            &parts.metadata,
            &parts.logs,
            &mut parts.waiting,
            request,
        ),
        Api::OffsetForLeaderEpoch(request) => {
            api::offset_for_leader_epoch::handle(context, &parts.metadata, &parts.logs, request)
        }
        Api::DeleteRecords(request) => api::delete_records::handle(context, parts, request),
        Api::DescribeProducers(request) => {
            api::describe_producers::handle(context, &parts.metadata, &parts.logs, request)
        }

        // Topics
        Api::Metadata(request) => api::metadata::handle(context, parts, request),
        Api::DescribeTopicPartitions(request) => {
            api::describe_topic_partitions::handle(context, &parts.metadata, &parts.logs, request)
        }
        Api::CreateTopics(request) => api::create_topics::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::DeleteTopics(request) => api::delete_topics::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::CreatePartitions(request) => api::create_partitions::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::ElectLeaders(request) => api::elect_leaders::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::AlterPartitionReassignments(request) => api::alter_partition_reassignments::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::ListPartitionReassignments(request) => {
            api::list_partition_reassignments::handle(context, &parts.metadata, &request)
        }

        // The cluster
        Api::DescribeCluster(request) => api::describe_cluster::handle(
            context,
            &parts.metadata,
            &parts.metadata_log,
            &parts.lifecycle,
            request,
        ),
        Api::DescribeQuorum(request) => api::describe_quorum::handle(
            context,
            &parts.metadata,
            &parts.metadata_log,
            &parts.lifecycle,
            &parts.logs,
            &request,
        ),
        Api::AddRaftVoter(request) => api::add_raft_voter::handle(
            context,
            &mut parts.metadata,
            &parts.metadata_log,
            &parts.controller,
            &mut parts.logs,
            &request,
        ),
        Api::RemoveRaftVoter(request) => api::remove_raft_voter::handle(
            context,
            &mut parts.metadata,
            &parts.metadata_log,
            &parts.controller,
            &mut parts.logs,
            &request,
        ),
        Api::UnregisterBroker(request) => api::unregister_broker::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            &request,
        ),
        Api::UnregisterController(request) => api::unregister_controller::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            &request,
        ),
        Api::UpdateFeatures(request) => api::update_features::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::DescribeLogDirs(request) => {
            api::describe_log_dirs::handle(context, &parts.metadata, &parts.logs, request)
        }
        Api::AlterReplicaLogDirs(request) => {
            api::alter_replica_log_dirs::handle(context, &parts.metadata, &mut parts.logs, request)
        }

        // Configs and client metrics
        Api::DescribeConfigs(request) if balancer::status::is_asked(&request) => {
            balancer::status::handle(context, &parts.metadata, &mut parts.controller)
        }
        Api::DescribeConfigs(request) => api::describe_configs::handle(context, parts, request),
        Api::AlterConfigs(request) => api::alter_configs::handle(
            context,
            &mut parts.metadata,
            &mut parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::IncrementalAlterConfigs(request) => api::incremental_alter_configs::handle(
            context,
            &mut parts.metadata,
            &mut parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::ListConfigResources(request) => {
            api::list_config_resources::handle(context, &parts.metadata, &request)
        }
        Api::GetTelemetrySubscriptions(request) => api::get_telemetry_subscriptions::handle(
            context,
            &parts.metadata,
            &mut parts.client_metrics,
            &request,
        ),

        // Security
        Api::DescribeAcls(request) => api::describe_acls::handle(context, &parts.metadata, request),
        Api::CreateAcls(request) => api::create_acls::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::DeleteAcls(request) => api::delete_acls::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::DescribeClientQuotas(request) => {
            api::describe_client_quotas::handle(context, &parts.metadata, request)
        }
        Api::AlterClientQuotas(request) => api::alter_client_quotas::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::DescribeUserScramCredentials(request) => {
            api::describe_user_scram_credentials::handle(context, &parts.metadata, request)
        }
        Api::AlterUserScramCredentials(request) => api::alter_user_scram_credentials::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::CreateDelegationToken(request) => api::create_delegation_token::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::RenewDelegationToken(request) => api::renew_delegation_token::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::ExpireDelegationToken(request) => api::expire_delegation_token::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::DescribeDelegationToken(request) => {
            api::describe_delegation_token::handle(context, &parts.metadata, request)
        }
        Api::SaslHandshake(_) | Api::SaslAuthenticate(_) => {
            api::sasl::handle(context, &parts.metadata, &api)
        }

        // Groups
        Api::FindCoordinator(request) => api::find_coordinator::handle(context, parts, request),
        Api::JoinGroup(request) => api::join_group::handle(context, parts, request),
        Api::SyncGroup(request) => api::sync_group::handle(context, parts, request),
        Api::Heartbeat(request) => api::heartbeat::handle(context, parts, request),
        Api::LeaveGroup(request) => api::leave_group::handle(context, parts, request),
        Api::ConsumerGroupHeartbeat(request) => {
            api::consumer_group_heartbeat::handle(context, parts, request)
        }
        Api::ConsumerGroupDescribe(request) => {
            api::consumer_group_describe::handle(context, parts, request)
        }
        Api::ShareGroupHeartbeat(request) => {
            api::share_group_heartbeat::handle(context, parts, request)
        }
        Api::ShareGroupDescribe(request) => {
            api::share_group_describe::handle(context, parts, request)
        }
        Api::StreamsGroupHeartbeat(request) => {
            api::streams_group_heartbeat::handle(context, parts, request)
        }
        Api::StreamsGroupDescribe(request) => {
            api::streams_group_describe::handle(context, parts, request)
        }
        Api::StreamsGroupTopologyDescriptionUpdate(request) => {
            api::streams_group_topology_description_update::handle(context, parts, request)
        }
        Api::DescribeGroups(request) => api::describe_groups::handle(context, parts, request),
        Api::ListGroups(request) => api::list_groups::handle(context, parts, request),
        Api::OffsetCommit(request) => api::offset_commit::handle(context, parts, request),
        Api::OffsetFetch(request) => api::offset_fetch::handle(context, parts, request),
        Api::OffsetDelete(request) => api::offset_delete::handle(context, parts, request),
        Api::ShareFetch(request) => api::share_fetch::handle(context, parts, request),
        Api::ShareAcknowledge(request) => api::share_acknowledge::handle(context, parts, request),
        Api::DescribeShareGroupOffsets(request) => {
            api::describe_share_group_offsets::handle(context, parts, request)
        }
        Api::AlterShareGroupOffsets(request) => {
            api::alter_share_group_offsets::handle(context, parts, request)
        }
        Api::DeleteShareGroupOffsets(request) => {
            api::delete_share_group_offsets::handle(context, parts, request)
        }
        Api::DeleteGroups(request) => api::delete_groups::handle(context, parts, request),

        // Transactions
        Api::InitProducerId(request) => api::init_producer_id::handle(context, parts, request),
        Api::AddPartitionsToTxn(request) => {
            api::add_partitions_to_txn::handle(context, parts, request)
        }
        Api::AddOffsetsToTxn(request) => api::add_offsets_to_txn::handle(context, parts, request),
        Api::EndTxn(request) => api::end_txn::handle(context, parts, request),
        Api::DescribeTransactions(request) => {
            api::describe_transactions::handle(context, parts, request)
        }
        Api::ListTransactions(request) => api::list_transactions::handle(context, parts, request),
        Api::TxnOffsetCommit(request) => api::txn_offset_commit::handle(context, parts, request),
        Api::WriteTxnMarkers(request) => {
            api::write_txn_markers::handle(context, parts, request, &[])
        }

        Api::ApiVersions(_) | Api::Produce(_) | Api::PushTelemetry(_) => {
            context.step.close(context.to, NOT_FOR_THE_MACHINE)
        }
    }
}
