//! Requests the offsets of many partitions, with one request per leader: start, end, or by time.

use std::collections::BTreeMap;

use futures::future::try_join_all;
use quipu_client::{Target, TopicPartition};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};
use quipu_protocol::wire::messages::metadata::MetadataResponseTopic;

use crate::connection::Connection;
use crate::error::{AdminError, BrokerError, Missing};

/// ListOffsets' timestamp for the end of a log.
pub const END: i64 = -1;
/// ListOffsets' timestamp for the start of a log.
pub const START: i64 = -2;

/// The replica ids of a consumer, and of a tool that may ask followers.
const CONSUMER: i32 = -1;
const DEBUGGING_REPLICA: i32 = -2;

/// The offset to request: the partition, its leader, and the timestamp.
pub type OffsetQuery = (TopicPartition, BrokerId, i64);

/// The offsets found. An offset is -1 if no record is that recent.
pub type Offsets = BTreeMap<TopicPartition, Result<i64, ErrorCode>>;

/// What [`END`] stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndOffset {
    /// The end of the records that are replicated. Only the leader answers.
    HighWatermark,
    /// The start of the oldest open transaction, or else the high watermark.
    LastStable,
    /// The end of the broker's own log. Followers answer too.
    LogEnd,
}

/// Requests offsets, with one request per leader.
pub async fn list_offsets(
    cluster: &Connection,
    queries: &[OffsetQuery],
) -> Result<Offsets, AdminError> {
    let mut leaders: BTreeMap<BrokerId, Vec<(&TopicPartition, i64)>> = BTreeMap::new();
    for (of, leader, timestamp) in queries {
        leaders.entry(*leader).or_default().push((of, *timestamp));
    }

    let of_leaders = leaders
        .iter()
        .map(|(leader, parts)| list_at(cluster, *leader, parts, EndOffset::HighWatermark));
    Ok(try_join_all(of_leaders).await?.into_iter().flatten().collect())
}

/// Requests offsets from one broker. Each of `parts` is a partition and a timestamp.
pub async fn list_at(
    cluster: &Connection,
    broker: BrokerId,
    parts: &[(&TopicPartition, i64)],
    end: EndOffset,
) -> Result<Offsets, AdminError> {
    let request = ListOffsetsRequest {
        replica_id: if end == EndOffset::LogEnd { DEBUGGING_REPLICA } else { CONSUMER },
        isolation_level: i8::from(end == EndOffset::LastStable),
        topics: by_topic(parts),
        ..Default::default()
    };
    let response: ListOffsetsResponse = cluster.send(Target::Broker(broker), request).await?;

    let mut found = Offsets::new();
    for topic in response.topics {
        for part in topic.partitions {
            let answer =
                if part.error_code.is_err() { Err(part.error_code) } else { Ok(part.offset) };
            found.insert(TopicPartition::new(topic.name.as_str(), part.partition_index), answer);
        }
    }

    Ok(found)
}

/// Requests one offset of each of these partitions, by partition. Fails unless all are known.
pub async fn offsets_at(
    cluster: &Connection,
    topic: &MetadataResponseTopic,
    partitions: &[i32],
    timestamp: i64,
) -> Result<BTreeMap<i32, i64>, AdminError> {
    let name = topic.name.as_deref().unwrap_or_default();
    let (mut wanted, leaderless) = queries(topic, timestamp);
    if let Some(&partition) = leaderless.iter().find(|p| partitions.contains(p)) {
        return Err(AdminError::NoLeader { topic: name.into(), partition });
    }

    wanted.retain(|(of, ..)| partitions.contains(&of.partition));
    let offsets = list_offsets(cluster, &wanted).await?;
    let offset = |p: &i32| Ok((*p, found(&offsets, &TopicPartition::new(name, *p))?));
    partitions.iter().map(offset).collect()
}

/// Returns the wanted partitions in order, or all if none is named.
pub fn chosen(topic: &MetadataResponseTopic, wanted: &[i32]) -> Result<Vec<i32>, AdminError> {
    let mut chosen: Vec<i32> = topic.partitions.iter().map(|p| p.partition_index).collect();
    chosen.sort_unstable();
    if let Some(&partition) = wanted.iter().find(|p| !chosen.contains(p)) {
        let topic = topic.name.clone().unwrap_or_default();
        return Err(AdminError::PartitionNotFound { topic, partition });
    }

    chosen.retain(|p| wanted.is_empty() || wanted.contains(p));
    Ok(chosen)
}

fn found(offsets: &Offsets, of: &TopicPartition) -> Result<i64, AdminError> {
    match offsets.get(of) {
        Some(Ok(offset)) => Ok(*offset),
        Some(Err(code)) => {
            Err(AdminError::Offsets { partition: of.clone(), cause: BrokerError::new(*code, None) })
        }
        None => Err(AdminError::Incomplete(Missing::Partition(of.clone()))),
    }
}

fn by_topic(parts: &[(&TopicPartition, i64)]) -> Vec<ListOffsetsTopic> {
    let mut topics: BTreeMap<&str, Vec<ListOffsetsPartition>> = BTreeMap::new();
    for (of, timestamp) in parts {
        topics.entry(&of.topic).or_default().push(ListOffsetsPartition {
            partition_index: of.partition,
            current_leader_epoch: -1,
            timestamp: *timestamp,
        });
    }

    topics
        .into_iter()
        .map(|(name, partitions)| ListOffsetsTopic { name: name.to_string(), partitions })
        .collect()
}

/// Returns a query for each partition of a topic that has a leader, and the partitions that have
/// none.
pub fn queries(topic: &MetadataResponseTopic, timestamp: i64) -> (Vec<OffsetQuery>, Vec<i32>) {
    let name: std::sync::Arc<str> = topic.name.as_deref().unwrap_or_default().into();
    let (led, leaderless): (Vec<_>, Vec<_>) =
        topic.partitions.iter().partition(|p| p.leader_id >= 0);
    let query = |p: &quipu_protocol::wire::messages::metadata::MetadataResponsePartition| {
        (TopicPartition::new(name.clone(), p.partition_index), BrokerId(p.leader_id), timestamp)
    };
    (led.into_iter().map(query).collect(), leaderless.iter().map(|p| p.partition_index).collect())
}
