//! TxnOffsetCommit: offsets of a group that take effect with a transaction.

use std::sync::Arc;

use crate::broker::coordinators::state_topic::StateTopic;
use crate::broker::coordinators::verify_transaction;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::broker::waiting::unverified_writes::TxnWrite;
use crate::wire::Request as Api;
use crate::wire::messages::txn_offset_commit::TxnOffsetCommitRequest;

/// Handles TxnOffsetCommit.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: TxnOffsetCommitRequest) {
    let shard = parts.coordinators.groups.shard_of(&request.group_id);
    if let Err(error) = parts.coordinators.check_shard(StateTopic::GroupOffsets, shard) {
        return context
            .reply(&parts.metadata, crate::group::refusal(&Api::TxnOffsetCommit(request), error));
    }

    verify_transaction::write_in_transaction(
        parts,
        context.step,
        TxnWrite::Offsets {
            to: context.to,
            from: Arc::clone(context.client),
            version_flags: context.version_flags,
            request,
        },
    );
}
