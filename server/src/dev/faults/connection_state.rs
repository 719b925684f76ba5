//! What a proxy must remember of one client's earlier requests, to refuse it as a broker would.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::{ProducerId, TopicId};
use quipu_protocol::record::Batch;
use quipu_protocol::wire::messages::share_acknowledge;
use quipu_protocol::wire::messages::share_fetch::{self, FetchTopic};
use quipu_protocol::wire::{ErrorCode, Request, Response};

/// The errors of a whole share session. All others are those of its partitions.
const OF_SHARE_SESSIONS: [ErrorCode; 5] = [
    ErrorCode::SHARE_SESSION_NOT_FOUND,
    ErrorCode::INVALID_SHARE_SESSION_EPOCH,
    ErrorCode::SHARE_SESSION_LIMIT_REACHED,
    ErrorCode::GROUP_AUTHORIZATION_FAILED,
    ErrorCode::UNKNOWN_MEMBER_ID,
];

/// The batches of one epoch of an idempotent producer, for one partition.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Sequence {
    topic: (String, TopicId),
    partition: i32,
    producer: (ProducerId, i16),
}

#[derive(Default)]
pub(super) struct ConnectionState {
    /// The first refused batch that has not been sent again, with its error.
    refused: BTreeMap<Sequence, (i32, ErrorCode)>,
    /// The partitions of the share session. Later requests do not name them.
    shared: BTreeMap<TopicId, BTreeSet<i32>>,
}

impl ConnectionState {
    /// Notes a request. Returns an error if it has a batch behind a refused one. The broker would find
    /// that batch out of order, after which librdkafka loses or repeats records.
    pub(super) fn received(&mut self, request: &Request) -> Option<ErrorCode> {
        if let Request::ShareFetch(fetch) = request {
            self.amend_session(fetch);
        }

        let mut error = None;
        for (sequence, number) in batches(request) {
            match self.refused.get(&sequence) {
                Some((first, code)) if number > *first => error = Some(*code),
                _ => drop(self.refused.remove(&sequence)),
            }
        }
        error
    }

    /// Notes that the broker has not seen a request.
    pub(super) fn refuse(&mut self, request: &Request, code: ErrorCode) {
        for (sequence, number) in batches(request).filter(|_| code.retriable()) {
            self.refused.entry(sequence).or_insert((number, code));
        }
    }

    /// Returns whether a request of a share consumer is about a topic.
    pub(super) fn shares(&self, request: &Request, topic: TopicId) -> bool {
        let is_named = share_topics(request).iter().any(|it| it.topic_id == topic);
        is_named || matches!(request, Request::ShareFetch(_)) && self.shared.contains_key(&topic)
    }

    /// Returns the answer to a share consumer in which each partition has an error, unless that is one
    /// of the session.
    /// A fault of commits leaves the fetch itself without an error, as a broker does.
    pub(super) fn share_refusal(
        &self,
        request: &Request,
        code: ErrorCode,
        is_of_commits: bool,
    ) -> Option<Response> {
        let of_fetch = if is_of_commits { ErrorCode::NONE } else { code };

        match request {
            _ if OF_SHARE_SESSIONS.contains(&code) => None,
            Request::ShareFetch(fetch) => Some(self.refuse_fetch(&fetch.topics, of_fetch, code)),
            Request::ShareAcknowledge(asked) => Some(refuse_acknowledgements(&asked.topics, code)),
            _ => None,
        }
    }

    fn amend_session(&mut self, fetch: &share_fetch::ShareFetchRequest) {
        if fetch.share_session_epoch == 0 {
            self.shared.clear();
        }

        for topic in &fetch.topics {
            let indexes = topic.partitions.iter().map(|it| it.partition_index);
            self.shared.entry(topic.topic_id).or_default().extend(indexes);
        }
        for topic in &fetch.forgotten_topics_data {
            let kept = self.shared.entry(topic.topic_id).or_default();
            kept.retain(|index| !topic.partitions.contains(index));
        }
        self.shared.retain(|_, indexes| !indexes.is_empty());
    }

    fn refuse_fetch(&self, named: &[FetchTopic], of_fetch: ErrorCode, code: ErrorCode) -> Response {
        let acknowledges = |topic_id: TopicId, index: i32| {
            let own =
                named.iter().filter(|it| it.topic_id == topic_id).flat_map(|it| &it.partitions);
            own.filter(|it| it.partition_index == index)
                .any(|it| !it.acknowledgement_batches.is_empty())
        };

        let topics = self.shared.iter().map(|(&topic_id, indexes)| {
            let partition = |&partition_index: &i32| share_fetch::PartitionData {
                partition_index,
                error_code: of_fetch,
                acknowledge_error_code: if acknowledges(topic_id, partition_index) {
                    code
                } else {
                    ErrorCode::NONE
                },
                current_leader: UNKNOWN_LEADER,
                ..Default::default()
            };
            share_fetch::ShareFetchableTopicResponse {
                topic_id,
                partitions: indexes.iter().map(partition).collect(),
            }
        });
        share_fetch::ShareFetchResponse { responses: topics.collect(), ..Default::default() }.into()
    }
}

const UNKNOWN_LEADER: share_fetch::LeaderIdAndEpoch =
    share_fetch::LeaderIdAndEpoch { leader_id: -1, leader_epoch: -1 };

/// Returns whether a request of a share consumer acknowledges records.
pub(super) fn acknowledges(request: &Request) -> bool {
    let mut partitions = share_topics(request).iter().flat_map(|topic| &topic.partitions);
    partitions.any(|it| !it.acknowledgement_batches.is_empty())
}

fn refuse_acknowledgements(named: &[FetchTopic], error_code: ErrorCode) -> Response {
    let topics = named.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|it| share_acknowledge::PartitionData {
            partition_index: it.partition_index,
            error_code,
            current_leader: UNKNOWN_LEADER,
            ..Default::default()
        });
        share_acknowledge::ShareAcknowledgeTopicResponse {
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
        }
    });
    share_acknowledge::ShareAcknowledgeResponse {
        responses: topics.collect(),
        ..Default::default()
    }
    .into()
}

fn share_topics(request: &Request) -> &[FetchTopic] {
    match request {
        Request::ShareFetch(asked) => &asked.topics,
        Request::ShareAcknowledge(asked) => &asked.topics,
        _ => &[],
    }
}

/// Returns the batches of idempotent producers in a request, with their first sequence numbers.
fn batches(request: &Request) -> impl Iterator<Item = (Sequence, i32)> {
    let topics =
        if let Request::Produce(produce) = request { &produce.topic_data[..] } else { &[] };

    topics.iter().flat_map(|topic| {
        topic.partition_data.iter().filter_map(|data| {
            let (header, _) = Batch::peek(data.records.as_ref()?).ok()?;
            let sequence = Sequence {
                topic: (topic.name.clone(), topic.topic_id),
                partition: data.index,
                producer: (header.producer_id, header.producer_epoch),
            };
            header.has_producer().then_some((sequence, header.base_sequence))
        })
    })
}
