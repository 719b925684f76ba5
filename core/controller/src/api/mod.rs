//! Requests for a change of the metadata: the table of their handlers, and a file for each API with work of its own.

pub(crate) mod add_raft_voter;
pub(crate) mod alter_client_quotas;
pub(crate) mod alter_configs;
pub(crate) mod alter_partition_reassignments;
pub(crate) mod alter_user_scram_credentials;
pub(crate) mod create_acls;
pub(crate) mod create_partitions;
pub(crate) mod create_topics;
pub(crate) mod delete_acls;
pub(crate) mod delete_topics;
pub(crate) mod elect_leaders;
pub(crate) mod remove_raft_voter;
pub(crate) mod unregister_broker;
pub(crate) mod unregister_controller;
pub(crate) mod update_features;

use quipu_metadata::Metadata;
use quipu_protocol::wire::Request as Api;
use quipu_step::request_context::RequestContext;

use crate::{ActiveController, NodeView, balancer, security_changes};

impl ActiveController {
    /// Handles a request for a change of the metadata.
    pub fn handle_request(
        &mut self,
        context: RequestContext,
        metadata: &mut Metadata,
        node: NodeView,
        api: Api,
    ) {
        match api {
            Api::CreateTopics(request) => {
                create_topics::handle(context, metadata, self, node, request)
            }
            Api::DeleteTopics(request) => delete_topics::handle(context, metadata, self, request),
            Api::CreatePartitions(request) => {
                create_partitions::handle(context, metadata, self, node, request)
            }
            Api::ElectLeaders(request) => elect_leaders::handle(context, metadata, self, request),
            Api::AlterPartitionReassignments(request) => {
                alter_partition_reassignments::handle(context, metadata, self, request)
            }
            Api::AddRaftVoter(request) => {
                add_raft_voter::handle(context, metadata, self, node, &request)
            }
            Api::RemoveRaftVoter(request) => {
                remove_raft_voter::handle(context, metadata, self, node, &request)
            }
            Api::UnregisterBroker(request) => {
                unregister_broker::handle(context, metadata, self, &request)
            }
            Api::UnregisterController(request) => {
                unregister_controller::handle(context, metadata, self, &request)
            }
            Api::UpdateFeatures(request) => {
                update_features::handle(context, metadata, self, request)
            }
            Api::AlterConfigs(_) | Api::IncrementalAlterConfigs(_) => {
                alter_configs::handle(context, metadata, self, &api)
            }
            Api::CreateAcls(_)
            | Api::DeleteAcls(_)
            | Api::AlterClientQuotas(_)
            | Api::AlterUserScramCredentials(_)
            | Api::CreateDelegationToken(_)
            | Api::RenewDelegationToken(_)
            | Api::ExpireDelegationToken(_) => {
                security_changes::handle(context, metadata, self, &api)
            }
            Api::DescribeConfigs(_) => balancer::status::handle(context, metadata, self),
            _ => context.refuse_misrouted(),
        }
    }
}
