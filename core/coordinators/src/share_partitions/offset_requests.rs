//! An operator's request about the offsets of share groups: the steps that it needs, and the
//! response from their results.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use quipu_base::caller::{Client, ReplyTo};
use quipu_metadata::cluster::image::MetadataImage;
use quipu_protocol::ids::{BrokerId, LogId, TopicId};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::messages::{
    alter_share_group_offsets as alter, delete_share_group_offsets as delete,
    describe_share_group_offsets as describe,
};
use quipu_protocol::wire::{ErrorCode, Request};
use quipu_step::share::snapshot::{ShareStateRequest, Summary};

/// A request that waits for other brokers.
#[derive(Debug)]
pub(crate) struct OffsetRequest {
    /// `None` once its connection is closed.
    pub to: Option<ReplyTo>,
    pub from: Arc<Client>,
    pub request: Request,
    /// What is left to do. The first step is under way.
    pub steps: VecDeque<OffsetStage>,
    /// Until then, a step that has failed is tried again.
    pub deadline: Instant,
    /// The groups that have steps, each with the partitions that the share coordinator has named,
    /// in order.
    pub groups: BTreeMap<String, Vec<Summary>>,
    /// The high watermarks.
    pub ends: BTreeMap<LogId, i64>,
}

/// A question to another broker.
#[derive(Clone, Debug)]
pub(crate) enum OffsetStage {
    /// To the share coordinator of a group.
    State(String, ShareStateRequest),
    /// To a leader, for high watermarks.
    Ends(BrokerId, Vec<LogId>),
}

impl OffsetRequest {
    pub(crate) fn deleted(
        &self,
        image: &MetadataImage,
        request: &delete::DeleteShareGroupOffsetsRequest,
    ) -> delete::DeleteShareGroupOffsetsResponse {
        let results = request.topics.iter().map(|asked| {
            let topic_name = asked.topic_name.clone();
            let topic_id = topic_id(image, &asked.topic_name);
            let (error_code, error_message) = match self
                .of(&request.group_id)
                .binary_search_by_key(&topic_id, |known| known.log.topic)
            {
                Ok(_) => (ErrorCode::NONE, None),
                Err(_) => (
                    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                    Some("The group has no offsets in this topic.".into()),
                ),
            };

            delete::AnsweredTopic { topic_name, topic_id, error_code, error_message }
        });

        delete::DeleteShareGroupOffsetsResponse {
            responses: results.collect(),
            ..Default::default()
        }
    }

    fn of(&self, group: &str) -> &[Summary] {
        self.groups.get(group).map_or(&[], Vec::as_slice)
    }

    fn offset(
        &self,
        known: &[Summary],
        log: LogId,
        error_code: ErrorCode,
    ) -> describe::AnsweredPartition {
        let found = known
            .binary_search_by_key(&log, |one| one.log)
            .ok()
            .map(|at| known[at])
            .filter(|one| one.start >= 0);

        let (start_offset, leader_epoch) =
            found.map_or((-1, 0), |one| (one.start, one.leader_epoch.max(0)));
        let lag =
            found.zip(self.ends.get(&log)).map_or(-1, |(one, end)| (end - one.finished).max(0));
        describe::AnsweredPartition {
            partition_index: log.partition,
            start_offset,
            leader_epoch,
            lag,
            error_code,
            error_message: None,
        }
    }

    /// Describes the topics of a group, for a client that `sees` some.
    pub(crate) fn described(
        &self,
        image: &MetadataImage,
        group: &describe::RequestedGroup,
        sees: impl Fn(&str) -> bool,
    ) -> Vec<describe::AnsweredTopic> {
        let known = self.of(&group.group_id);
        let all = known.chunk_by(|a, b| a.log.topic == b.log.topic).filter_map(|same| {
            let topic_name = image
                .topic_by_id(same[0].log.topic)
                .filter(|topic| sees(&topic.name))?
                .name
                .clone();

            Some(describe::RequestedTopic {
                topic_name,
                partitions: same.iter().map(|one| one.log.partition).collect(),
            })
        });

        let topics = group.topics.clone().unwrap_or_else(|| all.collect()).into_iter().map(
            |describe::RequestedTopic { topic_name, partitions }| {
                let (topic_id, error_code) = match sees(&topic_name) {
                    true => (topic_id(image, &topic_name), ErrorCode::NONE),
                    false => (TopicId::ZERO, ErrorCode::TOPIC_AUTHORIZATION_FAILED),
                };
                let partitions = partitions.into_iter().map(|partition| {
                    self.offset(known, LogId { topic: topic_id, partition }, error_code)
                });

                describe::AnsweredTopic { topic_name, topic_id, partitions: partitions.collect() }
            },
        );

        topics.collect()
    }
}

/// Returns the valid start offsets of a request, and its response for when they are stored.
pub(crate) fn altered(
    image: &MetadataImage,
    request: &alter::AlterShareGroupOffsetsRequest,
) -> (Vec<(LogId, i64)>, alter::AlterShareGroupOffsetsResponse) {
    let mut starts = BTreeMap::new();
    let mut responses = Vec::new();
    for alter::RequestedTopic { topic_name, partitions } in &request.topics {
        let topic_id = topic_id(image, topic_name);
        let results = partitions.iter().map(
            |&alter::RequestedPartition { partition_index, start_offset }| {
                let log = LogId { topic: topic_id, partition: partition_index };
                let error_code = match image.partition(log) {
                    None => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                    Some(_) if start_offset < -1 => ErrorCode::INVALID_REQUEST,
                    Some(_) => ErrorCode::NONE,
                };

                starts.extend(error_code.is_none().then_some((log, start_offset)));
                alter::AnsweredPartition { partition_index, error_code, error_message: None }
            },
        );

        responses.push(alter::AnsweredTopic {
            topic_name: topic_name.clone(),
            topic_id,
            partitions: results.collect(),
        });
    }

    (
        starts.into_iter().collect(),
        alter::AlterShareGroupOffsetsResponse { responses, ..Default::default() },
    )
}

fn topic_id(image: &MetadataImage, name: &str) -> TopicId {
    image.topic(name).map_or(TopicId::ZERO, |topic| topic.id)
}
