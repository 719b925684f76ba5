//! Requests for groups and transactions: the table of their handlers, and a file for each API with work of its own.

mod group_members;
mod init_producer_id;
mod list_transactions;
mod share_fetch;
mod txn_offset_commit;
mod write_txn_markers;

use quipu_metadata::Metadata;
use quipu_protocol::wire::Request as Api;
use quipu_protocol::wire::messages::write_txn_markers::WriteTxnMarkersRequest;
use quipu_replicas::CoordinatorLogs;
use quipu_step::peer::request_details::RequestDetails;
use quipu_step::request_context::RequestContext;

use crate::Coordinators;
use crate::runtime::node::{Node, Requester};

impl Coordinators {
    /// Handles a request for groups and transactions.
    pub fn handle_request(
        &mut self,
        context: RequestContext,
        metadata: &Metadata,
        replicas: &mut dyn CoordinatorLogs,
        api: Api,
    ) {
        let from = &Requester::of(&context);
        let node = &mut Node { metadata, replicas, step: context.step };

        match api {
            Api::JoinGroup(_)
            | Api::ConsumerGroupHeartbeat(_)
            | Api::ShareGroupHeartbeat(_)
            | Api::StreamsGroupHeartbeat(_) => self.member_request(node, from, api),
            Api::StreamsGroupTopologyDescriptionUpdate(request) => {
                self.describe_topology(node, from, request)
            }
            Api::SyncGroup(_)
            | Api::Heartbeat(_)
            | Api::LeaveGroup(_)
            | Api::ConsumerGroupDescribe(_)
            | Api::ShareGroupDescribe(_)
            | Api::StreamsGroupDescribe(_)
            | Api::DescribeGroups(_)
            | Api::ListGroups(_)
            | Api::OffsetDelete(_) => self.group_request(node, from, api),
            Api::OffsetCommit(_) | Api::OffsetFetch(_) => self.offset_request(node, from, api),
            Api::DescribeShareGroupOffsets(_)
            | Api::AlterShareGroupOffsets(_)
            | Api::DeleteShareGroupOffsets(_)
            | Api::DeleteGroups(_) => self.begin_offsets(node, from, api),
            Api::ShareFetch(request) => self.shares.share_fetch(node, from, request),
            Api::ShareAcknowledge(request) => self.shares.share_acknowledge(node, from, request),
            Api::InitProducerId(request) => self.init_producer_id(node, from, request),
            Api::AddPartitionsToTxn(_)
            | Api::AddOffsetsToTxn(_)
            | Api::EndTxn(_)
            | Api::DescribeTransactions(_) => self.transaction_request(node, from, api),
            Api::ListTransactions(request) => self.list_transactions(node, from, request),
            Api::TxnOffsetCommit(request) => self.txn_offset_commit(node, from, request),
            Api::WriteTxnMarkers(request) => {
                self.write_txn_markers(node, from.to, request, &RequestDetails::default())
            }
            _ => context.refuse_misrouted(),
        }
    }

    /// Handles WriteTxnMarkers of a coordinator, with the details of its commit.
    pub fn write_coordinator_markers(
        &mut self,
        context: RequestContext,
        metadata: &Metadata,
        replicas: &mut dyn CoordinatorLogs,
        request: WriteTxnMarkersRequest,
        details: &RequestDetails,
    ) {
        let node = &mut Node { metadata, replicas, step: context.step };
        self.write_txn_markers(node, context.to, request, details);
    }
}
