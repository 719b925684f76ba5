//! Requests for groups and transactions: the table of their handlers, and a file for each API with work of its own.

pub(crate) mod add_offsets_to_txn;
pub(crate) mod add_partitions_to_txn;
pub(crate) mod consumer_group_heartbeat;
pub(crate) mod end_txn;
pub(crate) mod init_producer_id;
pub(crate) mod join_group;
pub(crate) mod list_transactions;
pub(crate) mod share_acknowledge;
pub(crate) mod share_fetch;
pub(crate) mod share_group_heartbeat;
pub(crate) mod streams_group_heartbeat;
pub(crate) mod streams_group_topology_description_update;
pub(crate) mod txn_offset_commit;
pub(crate) mod write_txn_markers;

use quipu_metadata::Metadata;
use quipu_protocol::ids::LogId;
use quipu_protocol::record::commit_link::CommitLink;
use quipu_protocol::wire::Request as Api;
use quipu_protocol::wire::messages::write_txn_markers::WriteTxnMarkersRequest;
use quipu_replicas::Replicas;
use quipu_step::request_context::RequestContext;

use crate::Coordinators;
use crate::runtime::{groups, transaction_requests};
use crate::share_partitions::admin_offsets;

impl Coordinators {
    /// Handles a request for groups and transactions.
    pub fn handle_request(
        &mut self,
        context: RequestContext,
        metadata: &Metadata,
        replicas: &mut Replicas,
        api: Api,
    ) {
        match api {
            Api::SyncGroup(_)
            | Api::Heartbeat(_)
            | Api::LeaveGroup(_)
            | Api::ConsumerGroupDescribe(_)
            | Api::ShareGroupDescribe(_)
            | Api::StreamsGroupDescribe(_)
            | Api::DescribeGroups(_)
            | Api::ListGroups(_)
            | Api::OffsetDelete(_) => groups::group_request(context, metadata, replicas, self, api),
            Api::OffsetCommit(_) | Api::OffsetFetch(_) => {
                groups::offset_request(context, metadata, replicas, self, api)
            }
            Api::DescribeShareGroupOffsets(_)
            | Api::AlterShareGroupOffsets(_)
            | Api::DeleteShareGroupOffsets(_)
            | Api::DeleteGroups(_) => admin_offsets::begin(context, metadata, replicas, self, api),
            Api::DescribeTransactions(_) => {
                transaction_requests::decide(context, metadata, replicas, self, api)
            }
            Api::JoinGroup(request) => {
                join_group::handle(context, metadata, replicas, self, request)
            }
            Api::ConsumerGroupHeartbeat(request) => {
                consumer_group_heartbeat::handle(context, metadata, replicas, self, request)
            }
            Api::ShareGroupHeartbeat(request) => {
                share_group_heartbeat::handle(context, metadata, replicas, self, request)
            }
            Api::StreamsGroupHeartbeat(request) => {
                streams_group_heartbeat::handle(context, metadata, replicas, self, request)
            }
            Api::StreamsGroupTopologyDescriptionUpdate(request) => {
                streams_group_topology_description_update::handle(
                    context, metadata, replicas, self, request,
                )
            }
            Api::ShareFetch(request) => {
                share_fetch::handle(context, metadata, replicas, self, request)
            }
            Api::ShareAcknowledge(request) => {
                share_acknowledge::handle(context, metadata, replicas, self, request)
            }
            Api::InitProducerId(request) => {
                init_producer_id::handle(context, metadata, replicas, self, request)
            }
            Api::AddPartitionsToTxn(request) => {
                add_partitions_to_txn::handle(context, metadata, replicas, self, request)
            }
            Api::AddOffsetsToTxn(request) => {
                add_offsets_to_txn::handle(context, metadata, replicas, self, request)
            }
            Api::EndTxn(request) => end_txn::handle(context, metadata, replicas, self, request),
            Api::ListTransactions(request) => {
                list_transactions::handle(context, metadata, replicas, self, request)
            }
            Api::TxnOffsetCommit(request) => {
                txn_offset_commit::handle(context, metadata, replicas, self, request)
            }
            Api::WriteTxnMarkers(request) => {
                write_txn_markers::handle(context, metadata, replicas, self, request, &[])
            }
            _ => context.refuse_misrouted(),
        }
    }

    /// Handles WriteTxnMarkers of a coordinator, with the links for its commit markers.
    pub fn write_linked_markers(
        &mut self,
        context: RequestContext,
        metadata: &Metadata,
        replicas: &mut Replicas,
        request: WriteTxnMarkersRequest,
        links: &[(LogId, CommitLink)],
    ) {
        write_txn_markers::handle(context, metadata, replicas, self, request, links);
    }
}
