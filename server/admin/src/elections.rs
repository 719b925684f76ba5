//! Elects the leaders of partitions.

use quipu_client::{Target, TopicPartition};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, TopicPartitions,
};

use crate::connection::Connection;
use crate::error::{AdminError, BrokerError, Partial};
use crate::topics::why_not_listed;

/// The replicas that may become leaders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionType {
    /// The first replica of each partition, if it is in sync.
    Preferred = 0,
    /// Any running replica of a partition without a leader. Records may be lost.
    Unclean = 1,
}

/// Elects leaders in one topic, or in all. No `partitions` stand for all of the topic. Returns the
/// partitions that have a new leader.
pub async fn elect(
    cluster: &Connection,
    election: ElectionType,
    topic: Option<&str>,
    partitions: &[i32],
) -> Result<Partial<(String, i32)>, AdminError> {
    let topic_partitions = match topic {
        Some(topic) => Some(vec![partitions_of(cluster, topic.into(), partitions).await?]),
        None => None,
    };
    let request = ElectLeadersRequest {
        election_type: election as i8,
        topic_partitions,
        timeout_ms: cluster.timeout_ms(),
    };

    let response: ElectLeadersResponse = cluster.send(Target::Controller, request).await?;
    BrokerError::check(response.error_code, None)?;

    let mut elected = Partial::default();
    for of_topic in response.replica_election_results {
        for result in of_topic.partition_result {
            match result.error_code {
                ErrorCode::NONE => {
                    elected.values.push((of_topic.topic.clone(), result.partition_id))
                }
                ErrorCode::ELECTION_NOT_NEEDED => {}
                code => elected.failures.push(AdminError::Partition {
                    partition: TopicPartition::new(of_topic.topic.as_str(), result.partition_id),
                    cause: BrokerError { code, message: result.error_message },
                }),
            }
        }
    }

    Ok(elected)
}

async fn partitions_of(
    cluster: &Connection,
    topic: String,
    chosen: &[i32],
) -> Result<TopicPartitions, AdminError> {
    if !chosen.is_empty() {
        return Ok(TopicPartitions { topic, partitions: chosen.to_vec() });
    }

    let metadata = cluster.metadata(Some(std::slice::from_ref(&topic))).await?;
    let all = metadata.topics.iter().flat_map(|found| &found.partitions);
    let partitions: Vec<i32> = all.map(|partition| partition.partition_index).collect();
    if partitions.is_empty() {
        return Err(why_not_listed(cluster, &topic).await);
    }
    Ok(TopicPartitions { topic, partitions })
}
