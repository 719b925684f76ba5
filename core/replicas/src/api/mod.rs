//! Requests for records and disks: the table of their handlers, and a file for each API with work of its own.

pub(crate) mod alter_replica_log_dirs;
pub(crate) mod delete_records;
pub(crate) mod describe_log_dirs;
pub(crate) mod describe_producers;
pub(crate) mod fetch;
pub(crate) mod list_offsets;
pub(crate) mod offset_for_leader_epoch;

use quipu_metadata::Metadata;
use quipu_protocol::wire::Request as Api;
use quipu_step::request_context::RequestContext;

use crate::Replicas;

impl Replicas {
    /// Handles a request for records and disks.
    pub fn handle_request(&mut self, context: RequestContext, metadata: &Metadata, api: Api) {
        match api {
            Api::Fetch(request) => fetch::handle(context, metadata, self, request),
            Api::ListOffsets(request) => list_offsets::handle(context, metadata, self, request),
            Api::OffsetForLeaderEpoch(request) => {
                offset_for_leader_epoch::handle(context, metadata, self, request)
            }
            Api::DeleteRecords(request) => delete_records::handle(context, metadata, self, request),
            Api::DescribeProducers(request) => {
                describe_producers::handle(context, metadata, self, request)
            }
            Api::DescribeLogDirs(request) => {
                describe_log_dirs::handle(context, metadata, self, request)
            }
            Api::AlterReplicaLogDirs(request) => {
                alter_replica_log_dirs::handle(context, metadata, self, request)
            }
            _ => context.refuse_misrouted(),
        }
    }
}
