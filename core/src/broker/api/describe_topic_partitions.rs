//! DescribeTopicPartitions: topics and partitions a page at a time (KIP-966).

use std::collections::BTreeSet;

use quipu_base::caller::Client;
use quipu_base::security::acl::{Operation, ResourceType};
use quipu_base::topic_names;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::image::Topic;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::describe_topic_partitions::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
    DescribeTopicPartitionsResponseCursor as Cursor, DescribeTopicPartitionsResponsePartition,
    DescribeTopicPartitionsResponseTopic, TopicRequest,
};
use quipu_replicas::Replicas;
use quipu_step::authorization::refusals::refusal;
use quipu_step::request_context::RequestContext;

use crate::broker::api::metadata::{self, TOPIC_OPERATIONS};

/// Handles DescribeTopicPartitions.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &Replicas,
    request: DescribeTopicPartitionsRequest,
) {
    if !has_valid_cursor(&request) {
        let response = refusal(&request.into(), ErrorCode::INVALID_REQUEST, "invalid cursor");
        return context.reply(metadata, response);
    }

    let limit = request
        .response_partition_limit
        .clamp(1, metadata.config().partitions_per_page.max(1)) as usize;
    let (first, from_partition) = request
        .cursor
        .map_or((String::new(), 0), |c| (c.topic_name, c.partition_index.max(0) as usize));
    let names = topic_names_from(metadata, context.client, request.topics, &first, limit);
    let mut response = DescribeTopicPartitionsResponse::default();
    let mut left = limit;

    for name in names {
        if left == 0 {
            response.next_cursor = Some(Cursor { topic_name: name, partition_index: 0 });
            break;
        }

        let skip = if name == first { from_partition } else { 0 };
        let (topic, more) = page(metadata, replicas, &name, skip, left);

        // A topic without partitions to show still counts as one, so that a page always ends.
        left -= topic.partitions.len().clamp(1, left);
        response.topics.push(topic);
        if let Some(partition_index) = more {
            response.next_cursor = Some(Cursor { topic_name: name, partition_index });
            break;
        }
    }

    context.reply(metadata, response.into());
}

/// Returns up to `limit` partitions of a topic from `skip` on, and the index of the first
/// partition that is left out.
fn page(
    metadata: &Metadata,
    replicas: &Replicas,
    name: &str,
    skip: usize,
    limit: usize,
) -> (DescribeTopicPartitionsResponseTopic, Option<i32>) {
    let Some(topic) = metadata.image().topic(name) else {
        let error_code = match topic_names::refuse(name) {
            Some(_) => ErrorCode::INVALID_TOPIC_EXCEPTION,
            None => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        };
        let name = Some(name.to_string());
        let refused = DescribeTopicPartitionsResponseTopic {
            error_code,
            name,
            topic_authorized_operations: TOPIC_OPERATIONS,
            ..Default::default()
        };

        return (refused, None);
    };

    let until = topic.partitions.len().min(skip.saturating_add(limit));
    let entry = DescribeTopicPartitionsResponseTopic {
        name: Some(topic.name.clone()),
        topic_id: topic.id,
        is_internal: topic_names::stores_state(&topic.name, &topic.configs),
        partitions: (skip..until)
            .map(|index| page_entry(metadata, replicas, topic, index))
            .collect(),
        topic_authorized_operations: TOPIC_OPERATIONS,
        ..Default::default()
    };

    (entry, (until < topic.partitions.len()).then_some(until as i32))
}

/// Returns the entry of a partition. A partition without a leader has no error code here: its
/// leader id of -1 shows it (Kafka:
/// `KRaftMetadataCache.partitionMetadataForDescribeTopicResponse`).
fn page_entry(
    metadata: &Metadata,
    replicas: &Replicas,
    topic: &Topic,
    index: usize,
) -> DescribeTopicPartitionsResponsePartition {
    let advertised = metadata::partition_entry(metadata, replicas, topic, index);
    DescribeTopicPartitionsResponsePartition {
        error_code: ErrorCode::NONE,
        partition_index: advertised.partition_index,
        leader_id: advertised.leader_id,
        leader_epoch: advertised.leader_epoch,
        replica_nodes: advertised.replica_nodes,
        isr_nodes: advertised.isr_nodes,
        eligible_leader_replicas: Some(ids(&topic.partitions[index].elr)),
        last_known_elr: Some(ids(&topic.partitions[index].last_known_elr)),
        offline_replicas: advertised.offline_replicas,
    }
}

/// Returns the sorted names of the topics from `first` on: those of the request, or else a page of
/// all visible ones.
fn topic_names_from(
    metadata: &Metadata,
    from: &Client,
    asked: Vec<TopicRequest>,
    first: &str,
    limit: usize,
) -> BTreeSet<String> {
    if !asked.is_empty() {
        return asked.into_iter().map(|t| t.name).filter(|name| name.as_str() >= first).collect();
    }

    let access = metadata.access(from);
    let all = metadata.image().topics_from(first).map(|t| &t.name);
    all.filter(|name| access.allows(Operation::Describe, ResourceType::Topic, name))
        .take(limit + 1)
        .cloned()
        .collect()
}

fn ids(brokers: &[BrokerId]) -> Vec<i32> {
    brokers.iter().map(|broker| broker.0).collect()
}

/// Returns whether the cursor, if there is one, names a partition of a requested topic.
fn has_valid_cursor(request: &DescribeTopicPartitionsRequest) -> bool {
    let Some(cursor) = &request.cursor else { return true };
    let is_asked = request.topics.iter().any(|topic| topic.name == cursor.topic_name);

    cursor.partition_index >= 0 && (is_asked || request.topics.is_empty())
}
