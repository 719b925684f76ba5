//! The metadata of all topics, requested a page at a time (KIP-966).

use quipu_client::Target;
use quipu_protocol::wire::messages::describe_topic_partitions::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsRequestCursor,
    DescribeTopicPartitionsResponse, DescribeTopicPartitionsResponsePartition,
    DescribeTopicPartitionsResponseTopic,
};
use quipu_protocol::wire::messages::metadata::{MetadataResponsePartition, MetadataResponseTopic};

use crate::connection::Connection;
use crate::error::AdminError;
use crate::pace::{PARTITIONS_AT_ONCE, Pace};

/// Returns all topics, ordered by name. Kafka before 3.8 does not have this request.
pub async fn topics(
    cluster: &Connection,
    broker: Target,
) -> Result<Vec<MetadataResponseTopic>, AdminError> {
    let request = DescribeTopicPartitionsRequest {
        response_partition_limit: PARTITIONS_AT_ONCE as i32,
        ..Default::default()
    };

    Ok(pages(cluster, broker, request).await?.into_iter().map(topic).collect())
}

/// Requests all pages, and joins them. A topic with many partitions continues on the next page.
pub(crate) async fn pages(
    cluster: &Connection,
    broker: Target,
    mut request: DescribeTopicPartitionsRequest,
) -> Result<Vec<DescribeTopicPartitionsResponseTopic>, AdminError> {
    let mut topics: Vec<DescribeTopicPartitionsResponseTopic> = Vec::new();
    let mut pace = Pace::default();

    loop {
        pace.next_request().await;
        let page: DescribeTopicPartitionsResponse =
            cluster.send(broker.clone(), request.clone()).await?;
        for part in page.topics {
            match topics.last_mut().filter(|last| last.name == part.name) {
                Some(last) => last.partitions.extend(part.partitions),
                None => topics.push(part),
            }
        }

        let Some(next) = page.next_cursor else { return Ok(topics) };
        request.cursor = Some(DescribeTopicPartitionsRequestCursor {
            topic_name: next.topic_name,
            partition_index: next.partition_index,
        });
    }
}

fn topic(described: DescribeTopicPartitionsResponseTopic) -> MetadataResponseTopic {
    MetadataResponseTopic {
        error_code: described.error_code,
        name: described.name,
        topic_id: described.topic_id,
        is_internal: described.is_internal,
        partitions: described.partitions.into_iter().map(partition).collect(),
        ..Default::default()
    }
}

fn partition(described: DescribeTopicPartitionsResponsePartition) -> MetadataResponsePartition {
    MetadataResponsePartition {
        error_code: described.error_code,
        partition_index: described.partition_index,
        leader_id: described.leader_id,
        leader_epoch: described.leader_epoch,
        replica_nodes: described.replica_nodes,
        isr_nodes: described.isr_nodes,
        offline_replicas: described.offline_replicas,
    }
}
