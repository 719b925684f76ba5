//! Topic ids in requests (KIP-516). The other modules know topics by name, so requests get names
//! for ids, and responses get ids for names.

use crate::broker::interface::Produce;
use crate::broker::metadata::state::Metadata;
use crate::cluster::api_error::ApiError;
use crate::coordinator::Decision;
use crate::ids::TopicId;
use crate::wire::messages::offset_commit::{
    OffsetCommitRequestTopic, OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use crate::wire::messages::offset_fetch::{
    OffsetFetchRequestTopics, OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
};
use crate::wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequestTopic, TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use crate::wire::{ErrorCode, Request, Response};

/// An unknown topic id in a request about offsets.
pub(crate) struct Nameless {
    /// The index of the group in the request.
    group: usize,
    id: TopicId,
    partitions: Vec<i32>,
}

impl Metadata {
    /// Looks up the names of the topics that a produce request names by id. A topic that does not
    /// exist keeps an empty name.
    pub(crate) fn name_produced(&self, produce: &mut Produce) {
        for topic in &mut produce.topics {
            if let Some(id) = topic.id {
                topic.name = self.name_of(id).unwrap_or_default();
            }
        }
    }

    /// Looks up the names of the topics in a request about offsets. Removes and returns the
    /// topics that do not exist.
    pub(crate) fn name_offsets(&self, request: &mut Request) -> Vec<Nameless> {
        let mut nameless = Vec::new();
        match request {
            Request::OffsetCommit(commit) => {
                commit.topics.retain_mut(|topic: &mut OffsetCommitRequestTopic| {
                    let partitions =
                        || topic.partitions.iter().map(|p| p.partition_index).collect();
                    self.name_or_note(&mut topic.name, topic.topic_id, 0, partitions, &mut nameless)
                })
            }
            Request::TxnOffsetCommit(commit) => {
                commit.topics.retain_mut(|topic: &mut TxnOffsetCommitRequestTopic| {
                    let partitions =
                        || topic.partitions.iter().map(|p| p.partition_index).collect();
                    self.name_or_note(&mut topic.name, topic.topic_id, 0, partitions, &mut nameless)
                })
            }
            Request::OffsetFetch(fetch) => {
                for (group, asked) in fetch.groups.iter_mut().enumerate() {
                    let topics = asked.topics.iter_mut();
                    topics.for_each(|topics| {
                        topics.retain_mut(|topic: &mut OffsetFetchRequestTopics| {
                            let partitions = || topic.partition_indexes.clone();
                            self.name_or_note(
                                &mut topic.name,
                                topic.topic_id,
                                group,
                                partitions,
                                &mut nameless,
                            )
                        });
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
    pub(crate) fn identify_offsets(&self, decision: &mut Decision, nameless: Vec<Nameless>) {
        match decision.replies.first_mut().map(|answer| &mut answer.response) {
            Some(Response::OffsetCommit(committed)) => {
                committed.topics.extend(nameless.into_iter().map(uncommitted));
            }
            Some(Response::TxnOffsetCommit(committed)) => {
                committed.topics.extend(nameless.into_iter().map(uncommitted_in_transaction));
            }
            Some(Response::OffsetFetch(fetched)) => {
                for topic in fetched.groups.iter_mut().flat_map(|group| &mut group.topics) {
                    topic.topic_id = self.id_of(&topic.name).unwrap_or_default();
                }

                fetched.groups.iter_mut().for_each(|g| g.topics.retain(|t| !t.topic_id.is_zero()));
                for topic in nameless {
                    let group =
                        fetched.groups.get_mut(topic.group).filter(|g| g.error_code.is_none());
                    group.into_iter().for_each(|group| group.topics.push(unfetched(&topic)));
                }
            }
            _ => {}
        }
    }

    fn name_or_note(
        &self,
        name: &mut String,
        id: TopicId,
        group: usize,
        partitions: impl Fn() -> Vec<i32>,
        nameless: &mut Vec<Nameless>,
    ) -> bool {
        match self.name_of(id) {
            Some(found) => *name = found,
            None => nameless.push(Nameless { group, id, partitions: partitions() }),
        }
        !name.is_empty()
    }

    fn name_of(&self, id: TopicId) -> Option<String> {
        self.image().topic_by_id(id).map(|topic| topic.name.clone())
    }

    fn id_of(&self, name: &str) -> Option<TopicId> {
        self.image().topic(name).map(|topic| topic.id)
    }
}

/// Returns the error for a batch whose topic was named by id: if no topic has that id, the error is
/// about the id.
pub(crate) fn error_by_id(id: Option<TopicId>, name: &str, refusal: ApiError) -> ApiError {
    let (code, why) = refusal;

    match id {
        Some(id) if name.is_empty() && code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
            (ErrorCode::UNKNOWN_TOPIC_ID, format!("there is no topic with id {id}"))
        }
        _ => (code, why),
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
