//! TxnOffsetCommit: offsets of a group that take effect with a transaction.

use std::sync::Arc;

use quipu_metadata::Metadata;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_protocol::wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use quipu_protocol::wire::{ErrorCode, Request as Api};
use quipu_replicas::Replicas;
use quipu_step::request_context::RequestContext;

use crate::Coordinators;
use crate::runtime::unverified_writes::TxnWrite;

/// Handles TxnOffsetCommit.
pub(crate) fn handle(
    mut context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    mut request: TxnOffsetCommitRequest,
) {
    if context.version_flags.offsets_topic_ids {
        refuse_unknown_ids(&mut context, metadata, &mut request);
        if request.topics.is_empty() {
            return context.reply(metadata, TxnOffsetCommitResponse::default().into());
        }
    }

    let shard = coordinators.groups.shard_of(&request.group_id);
    if let Err(error) = coordinators.check_shard(StateTopic::GroupOffsets, shard) {
        return context
            .reply(metadata, crate::group::refusal(&Api::TxnOffsetCommit(request), error));
    }

    coordinators.write_in_transaction(
        metadata,
        replicas,
        context.step,
        TxnWrite::Offsets {
            to: context.to,
            from: Arc::clone(context.client),
            version_flags: context.version_flags,
            request,
        },
    );
}

/// Takes the topics with unknown ids out of a request. No ACL was checked for them, and they may
/// become known while the request waits for the transaction's coordinator.
fn refuse_unknown_ids(
    context: &mut RequestContext,
    metadata: &Metadata,
    request: &mut TxnOffsetCommitRequest,
) {
    let image = metadata.image();
    let topics: Vec<_> = request
        .topics
        .extract_if(.., |topic| image.topic_by_id(topic.topic_id).is_none())
        .collect();
    if topics.is_empty() {
        return;
    }

    let unknown = TxnOffsetCommitRequest { topics, ..Default::default() };
    let refused = crate::group::refusal(&unknown.into(), ErrorCode::UNKNOWN_TOPIC_ID);
    context.step.replies().amendments.entry(context.to).or_default().add_answered(refused);
}
