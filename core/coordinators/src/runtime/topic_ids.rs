//! Topic ids in requests about offsets (KIP-516). The group coordinator knows topics by name, so
//! requests get names for ids, and responses get ids for names.

use quipu_metadata::Metadata;
use quipu_protocol::ids::TopicId;
use quipu_protocol::wire::messages::offset_commit::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use quipu_protocol::wire::messages::offset_fetch::{
    OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
};
use quipu_protocol::wire::messages::txn_offset_commit::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use quipu_protocol::wire::{ErrorCode, Request, Response};

use crate::coordinator::Decision;

/// An unknown topic id in a request about offsets.
pub(crate) struct Nameless {
    /// The index of the group in the request.
    group: usize,
    id: TopicId,
    partitions: Vec<i32>,
}

/// Looks up the names of the topics in a request about offsets. Removes and returns the
/// topics that do not exist.
pub(crate) fn name_offsets(metadata: &Metadata, request: &mut Request) -> Vec<Nameless> {
    let mut nameless = Vec::new();
    let mut look_up = |name: &mut String, id, group, partitions: &dyn Fn() -> Vec<i32>| {
        match metadata.image().topic_by_id(id) {
            Some(topic) => name.clone_from(&topic.name),
            None => nameless.push(Nameless { group, id, partitions: partitions() }),
        }
        !name.is_empty()
    };

    match request {
        Request::OffsetCommit(commit) => commit.topics.retain_mut(|topic| {
            let partitions = || topic.partitions.iter().map(|p| p.partition_index).collect();
            look_up(&mut topic.name, topic.topic_id, 0, &partitions)
        }),
        Request::TxnOffsetCommit(commit) => commit.topics.retain_mut(|topic| {
            let partitions = || topic.partitions.iter().map(|p| p.partition_index).collect();
            look_up(&mut topic.name, topic.topic_id, 0, &partitions)
        }),
        Request::OffsetFetch(fetch) => {
            for (group, asked) in fetch.groups.iter_mut().enumerate() {
                let Some(topics) = &mut asked.topics else { continue };
                topics.retain_mut(|topic| {
                    let partitions = || topic.partition_indexes.clone();
                    look_up(&mut topic.name, topic.topic_id, group, &partitions)
                });
            }
        }
        _ => {}
    }

    nameless
}

/// Adds the topic ids to the response of a request about offsets, and an error for each
/// topic that does not exist. A group may still have offsets of a topic that was just deleted.
/// They are left out, as in Kafka, since the topic has no id any more.
pub(crate) fn identify_offsets(
    metadata: &Metadata,
    decision: &mut Decision,
    nameless: Vec<Nameless>,
) {
    match decision.replies.first_mut().map(|answer| &mut answer.response) {
        Some(Response::OffsetCommit(committed)) => {
            committed.topics.extend(nameless.into_iter().map(uncommitted));
        }
        Some(Response::TxnOffsetCommit(committed)) => {
            committed.topics.extend(nameless.into_iter().map(uncommitted_in_transaction));
        }
        Some(Response::OffsetFetch(fetched)) => {
            for topic in fetched.groups.iter_mut().flat_map(|group| &mut group.topics) {
                topic.topic_id =
                    metadata.image().topic(&topic.name).map(|known| known.id).unwrap_or_default();
            }

            fetched.groups.iter_mut().for_each(|g| g.topics.retain(|t| !t.topic_id.is_zero()));
            for topic in nameless {
                let group = fetched.groups.get_mut(topic.group).filter(|g| g.error_code.is_none());
                group.into_iter().for_each(|group| group.topics.push(unfetched(&topic)));
            }
        }
        _ => {}
    }
}

fn uncommitted(topic: Nameless) -> OffsetCommitResponseTopic {
    let error_code = ErrorCode::UNKNOWN_TOPIC_ID;
    let partition = |partition_index| OffsetCommitResponsePartition { partition_index, error_code };
    let partitions = topic.partitions.into_iter().map(partition).collect();
    OffsetCommitResponseTopic { topic_id: topic.id, partitions, ..Default::default() }
}

fn uncommitted_in_transaction(topic: Nameless) -> TxnOffsetCommitResponseTopic {
    let error_code = ErrorCode::UNKNOWN_TOPIC_ID;
    let partition =
        |partition_index| TxnOffsetCommitResponsePartition { partition_index, error_code };
    let partitions = topic.partitions.into_iter().map(partition).collect();
    TxnOffsetCommitResponseTopic { topic_id: topic.id, partitions, ..Default::default() }
}

fn unfetched(topic: &Nameless) -> OffsetFetchResponseTopics {
    let partition = |partition_index: &i32| OffsetFetchResponsePartitions {
        partition_index: *partition_index,
        committed_offset: -1,
        error_code: ErrorCode::UNKNOWN_TOPIC_ID,
        ..Default::default()
    };

    let partitions = topic.partitions.iter().map(partition).collect();
    OffsetFetchResponseTopics { topic_id: topic.id, partitions, ..Default::default() }
}
