//! TxnOffsetCommit: offsets of a group that take effect with a transaction.

use quipu_base::caller::ReplyTo;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use quipu_step::authorization::refusals::refusal;

use crate::Coordinators;
use crate::runtime::node::{Node, Requester};
use crate::runtime::unverified_writes::TxnWrite;

impl Coordinators {
    /// Handles TxnOffsetCommit.
    pub(crate) fn txn_offset_commit(
        &mut self,
        node: &mut Node,
        from: &Requester,
        mut request: TxnOffsetCommitRequest,
    ) {
        if from.version_flags.offsets_topic_ids {
            refuse_unknown_ids(node, from.to, &mut request);
            if request.topics.is_empty() {
                return node.reply(from.to, TxnOffsetCommitResponse::default());
            }
        }

        let shard = self.groups.shard_of(&request.group_id);
        if let Err(error) = self.check_shard(StateTopic::GroupOffsets, shard) {
            return node.reply(from.to, refusal(&request.into(), error, ""));
        }

        self.write_in_transaction(node, TxnWrite::Offsets(from.clone(), request));
    }
}

/// Takes the topics with unknown ids out of a request. No ACL was checked for them, and they may
/// become known while the request waits for the transaction's coordinator.
fn refuse_unknown_ids(node: &mut Node, to: ReplyTo, request: &mut TxnOffsetCommitRequest) {
    let image = node.metadata.image();
    let topics: Vec<_> = request
        .topics
        .extract_if(.., |topic| image.topic_by_id(topic.topic_id).is_none())
        .collect();
    if topics.is_empty() {
        return;
    }

    let unknown = TxnOffsetCommitRequest { topics, ..Default::default() };
    let refused = refusal(&unknown.into(), ErrorCode::UNKNOWN_TOPIC_ID, "");
    node.step.replies().amendments.entry(to).or_default().add_answered(refused);
}
