//! OffsetCommit: each partition is decided on its own.

use quipu_protocol::time::{Now, Timestamp};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::offset_commit as oc;

use super::records::{Committed, offset_committed};
use crate::coordinator::TopicView;
use crate::group::context::ShardContext;
use crate::group::records::Id;

/// The size of a committed offset without its names and metadata: a few numbers, and the structures
/// that hold them in memory.
const RECORD_BYTES: usize = 100;

/// Decides each partition of an OffsetCommit. `verdict` is the result for the whole group: whether
/// the sender may commit.
pub(crate) fn commit(
    context: &mut ShardContext<'_>,
    request: oc::OffsetCommitRequest,
    verdict: Result<(), ErrorCode>,
    topics: &dyn TopicView,
) -> oc::OffsetCommitResponse {
    let group = Id::from(request.group_id);
    let expires = expiry(context.now, request.retention_time_ms);
    let mut room = context.config.max_commit_bytes;
    let mut decide = |topic: &str, p: oc::OffsetCommitRequestPartition| {
        if !topics.has_partition(topic, p.partition_index) {
            return ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
        }
        if let Err(error) = verdict {
            return error;
        }

        let metadata = p.committed_metadata.unwrap_or_default();
        if is_longer(&metadata, context.config.offset_metadata_max_bytes) {
            return ErrorCode::OFFSET_METADATA_TOO_LARGE;
        }

        // The size is checked before the record is created.
        let Some(left) =
            room.checked_sub(group.len() + topic.len() + metadata.len() + RECORD_BYTES)
        else {
            return ErrorCode::INVALID_COMMIT_OFFSET_SIZE;
        };

        room = left;
        let offset = p.committed_offset;
        let leader_epoch = p.committed_leader_epoch;
        let value =
            Committed { offset, leader_epoch, metadata, committed: context.now.wall, expires };

        context.record(offset_committed(&group, topic, p.partition_index, &value));
        ErrorCode::NONE
    };

    let answer = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|p| oc::OffsetCommitResponsePartition {
            partition_index: p.partition_index,
            error_code: decide(&topic.name, p),
        });
        let partitions = partitions.collect();
        oc::OffsetCommitResponseTopic { name: topic.name, topic_id: topic.topic_id, partitions }
    });

    oc::OffsetCommitResponse { topics: answer.collect(), ..Default::default() }
}

/// Returns when an offset expires, if the client has set a retention time. Clients can do this up
/// to version 4; a negative value means that they have not.
fn expiry(now: Now, retention_time_ms: i64) -> Option<Timestamp> {
    (retention_time_ms >= 0).then(|| Timestamp(now.wall.0.saturating_add(retention_time_ms)))
}

/// Returns whether a text has more than `most` UTF-16 units, as Kafka counts.
fn is_longer(text: &str, most: usize) -> bool {
    text.len() > most && text.encode_utf16().count() > most
}
