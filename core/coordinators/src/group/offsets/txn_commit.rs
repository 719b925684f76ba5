//! TxnOffsetCommit: decided like an OffsetCommit, but for a transaction.

use quipu_protocol::wire::messages::{offset_commit as oc, txn_offset_commit as tc};

/// Returns the same request as an OffsetCommit.
pub(crate) fn as_commit(request: tc::TxnOffsetCommitRequest) -> oc::OffsetCommitRequest {
    let topics = request.topics.into_iter().map(|topic| oc::OffsetCommitRequestTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: topic.partitions.into_iter().map(partition).collect(),
    });

    oc::OffsetCommitRequest {
        group_id: request.group_id,
        generation_id_or_member_epoch: request.generation_id,
        member_id: request.member_id,
        group_instance_id: request.group_instance_id,
        topics: topics.collect(),
        ..Default::default()
    }
}

fn partition(asked: tc::TxnOffsetCommitRequestPartition) -> oc::OffsetCommitRequestPartition {
    oc::OffsetCommitRequestPartition {
        partition_index: asked.partition_index,
        committed_offset: asked.committed_offset,
        committed_leader_epoch: asked.committed_leader_epoch,
        committed_metadata: asked.committed_metadata,
    }
}

/// Returns the response to an OffsetCommit as one to TxnOffsetCommit.
pub(crate) fn as_txn_response(response: oc::OffsetCommitResponse) -> tc::TxnOffsetCommitResponse {
    let partition =
        |decided: oc::OffsetCommitResponsePartition| tc::TxnOffsetCommitResponsePartition {
            partition_index: decided.partition_index,
            error_code: decided.error_code,
        };

    let topics = response.topics.into_iter().map(|topic| tc::TxnOffsetCommitResponseTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: topic.partitions.into_iter().map(partition).collect(),
    });
    tc::TxnOffsetCommitResponse { topics: topics.collect(), ..Default::default() }
}
