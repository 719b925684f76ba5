//! Requests the sizes of logs from the brokers that have them.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::health::finding;
use quipu_client::Target;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::Response;
use quipu_protocol::wire::messages::describe_log_dirs::{
    DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResponse, DescribeLogDirsResult,
};
use quipu_protocol::wire::messages::metadata::{
    MetadataResponse, MetadataResponseBroker, MetadataResponseTopic,
};

use crate::connection::Connection;
use crate::direct::{Call, call_each};
use crate::error::{AdminError, accepted};

/// The name of a topic, and the number of a partition.
type Partition = (String, i32);

/// The sizes of logs. Those on brokers that have not answered are missing.
#[derive(Clone, Debug)]
pub struct Sizes<K> {
    /// The bytes of each log.
    pub bytes: BTreeMap<K, i64>,
    /// True if the user may not describe the cluster, which sizes need.
    pub is_denied: bool,
}

/// Returns the size of each partition of these topics at its leader, by topic and number.
pub async fn partition_sizes(
    cluster: &Connection,
    topics: Vec<MetadataResponseTopic>,
) -> Result<Sizes<(String, i32)>, AdminError> {
    let metadata = &MetadataResponse { topics, ..cluster.metadata(Some(&[])).await? };
    let mut wanted: BTreeMap<i32, BTreeSet<Partition>> = BTreeMap::new();
    for (partition, leader) in leaders(metadata) {
        wanted.entry(leader).or_default().insert(partition);
    }

    let Sizes { bytes, is_denied } = replica_sizes(cluster, metadata, wanted).await;
    let bytes = bytes.into_iter().map(|((_, partition), size)| (partition, size)).collect();
    Ok(Sizes { bytes, is_denied })
}

/// Returns the log directories of a broker, with their space and the sizes of these partitions.
pub async fn log_dirs(
    cluster: &Connection,
    broker: i32,
    partitions: &BTreeSet<(String, i32)>,
) -> Result<Vec<DescribeLogDirsResult>, AdminError> {
    let response: DescribeLogDirsResponse =
        cluster.send(Target::Broker(BrokerId(broker)), log_dirs_request(partitions)).await?;

    accepted(response.error_code, &None).map(|()| response.results)
}

/// Returns the size of these partitions on each of these brokers.
pub(crate) async fn replica_sizes(
    cluster: &Connection,
    metadata: &MetadataResponse,
    wanted: BTreeMap<i32, BTreeSet<Partition>>,
) -> Sizes<(i32, Partition)> {
    let call = |broker: &MetadataResponseBroker| {
        Some(Call::new(broker, log_dirs_request(wanted.get(&broker.node_id)?)))
    };
    let calls: Vec<Call> = metadata.brokers.iter().filter_map(call).collect();

    let mut sizes = Sizes { bytes: BTreeMap::new(), is_denied: false };
    for (id, answer) in call_each(cluster, calls).await {
        let Ok(Response::DescribeLogDirs(r)) = answer else { continue };
        sizes.is_denied |= r.error_code.is_denial();

        for topic in r.results.into_iter().flat_map(|dir| dir.topics) {
            for p in topic.partitions.iter().filter(|p| !p.is_future_key) {
                sizes.bytes.insert((id, (topic.name.clone(), p.partition_index)), p.partition_size);
            }
        }
    }

    sizes
}

/// Returns the leader of each partition that has one.
pub(crate) fn leaders(metadata: &MetadataResponse) -> BTreeMap<Partition, i32> {
    let led = finding::partitions(metadata).filter(|(_, p)| p.leader_id >= 0);
    led.map(|(topic, p)| ((topic.to_owned(), p.partition_index), p.leader_id)).collect()
}

fn log_dirs_request(partitions: &BTreeSet<Partition>) -> DescribeLogDirsRequest {
    let partitions = Vec::from_iter(partitions);
    let topics = partitions.chunk_by(|a, b| a.0 == b.0).map(|same| DescribableLogDirTopic {
        topic: same[0].0.clone(),
        partitions: same.iter().map(|(_, partition)| *partition).collect(),
    });

    DescribeLogDirsRequest { topics: Some(topics.collect()) }
}
