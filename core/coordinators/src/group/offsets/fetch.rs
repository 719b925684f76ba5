//! OffsetFetch: returns committed offsets.

use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::offset_fetch as of;

use super::ByTopic;
use super::pending::PendingOffsets;
use super::records::Committed;

/// The offset of a partition without a committed offset.
const NO_OFFSET: i64 = -1;

/// Returns the committed offsets of a group: those `asked` for, or else all. A group without any is
/// no error (`OffsetMetadataManager.fetchOffsets`).
pub(crate) fn fetched(
    offsets: Option<&ByTopic>,
    asked: Option<Vec<of::OffsetFetchRequestTopics>>,
) -> Vec<of::OffsetFetchResponseTopics> {
    let Some(asked) = asked else {
        return offsets.map_or_else(Vec::new, all_offsets);
    };

    let topics = asked.into_iter().map(|topic| {
        let known = offsets.and_then(|all| all.get(&topic.name));
        let found = |index: i32| partition(index, known.and_then(|of| of.get(&index)));
        let partitions = topic.partition_indexes.into_iter().map(found).collect();
        of::OffsetFetchResponseTopics { name: topic.name, partitions, ..Default::default() }
    });

    topics.collect()
}

fn all_offsets(offsets: &ByTopic) -> Vec<of::OffsetFetchResponseTopics> {
    let topics = offsets.iter().map(|(name, partitions)| of::OffsetFetchResponseTopics {
        name: name.clone(),
        partitions: partitions
            .iter()
            .map(|(p, committed)| partition(*p, Some(committed)))
            .collect(),
        ..Default::default()
    });

    topics.collect()
}

/// Replaces the offsets that an open transaction may change by an error, for a client that requires
/// stable offsets (KIP-447). It asks again until the transaction has ended.
pub(crate) fn hide_unstable(
    topics: &mut [of::OffsetFetchResponseTopics],
    group: &str,
    pending: &PendingOffsets,
) {
    for topic in topics.iter_mut().filter(|_| pending.has_group(group)) {
        let name = &topic.name;
        for found in
            topic.partitions.iter_mut().filter(|p| pending.has(group, name, p.partition_index))
        {
            let error_code = ErrorCode::UNSTABLE_OFFSET_COMMIT;
            *found = of::OffsetFetchResponsePartitions {
                error_code,
                ..partition(found.partition_index, None)
            };
        }
    }
}

fn partition(
    partition_index: i32,
    committed: Option<&Committed>,
) -> of::OffsetFetchResponsePartitions {
    of::OffsetFetchResponsePartitions {
        partition_index,
        committed_offset: committed.map_or(NO_OFFSET, |c| c.offset),
        committed_leader_epoch: committed.map_or(-1, |c| c.leader_epoch),
        metadata: Some(committed.map_or_else(String::new, |c| c.metadata.clone())),
        error_code: ErrorCode::NONE,
    }
}
