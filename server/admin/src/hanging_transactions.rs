//! Finds transactions that are open in a partition, and that no coordinator will end (KIP-664).

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use quipu_client::{Target, TopicPartition};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, ProducerState, TopicRequest,
};
use quipu_protocol::wire::messages::metadata::MetadataResponse;

use crate::connection::Connection;
use crate::error::{AdminError, BrokerError};
use crate::log_sizes::leaders;
use crate::pace::{PARTITIONS_AT_ONCE, Pace};
use crate::transactions::{self, OPEN, TransactionFilter};

/// The most transactions that are described at once.
const TRANSACTIONS_AT_ONCE: usize = 50;

/// A transaction that is open in a partition.
#[derive(Clone, Debug)]
pub struct OpenTransaction {
    /// The partition.
    pub partition: TopicPartition,
    /// Its producer, with the offset of its first record.
    pub producer: ProducerState,
}

/// The result of a search.
#[derive(Debug, Default)]
pub struct Found {
    /// The transactions.
    pub transactions: Vec<OpenTransaction>,
    /// The number of partitions whose leaders have described their producers.
    pub examined: usize,
    /// Why the first partition that was left out could not be examined.
    pub omission: Option<AdminError>,
}

/// Looks for hanging transactions in all partitions that the user may read. If the user may describe
/// neither the cluster nor the id of a running transaction, that one seems to hang, too.
pub async fn find(cluster: &Connection, metadata: &MetadataResponse) -> Result<Found, AdminError> {
    let leaders = leaders(metadata);
    let mut found = open_in(cluster, &leaders).await;
    if found.transactions.is_empty() {
        return Ok(found);
    }

    let running = running(cluster, &found.transactions).await?;
    found.transactions.retain(|open| !running.contains(&open.key()));

    // A transaction may have ended before its coordinator was asked.
    let suspects = found.transactions.iter().filter_map(|open| {
        let partition = (open.partition.topic.to_string(), open.partition.partition);
        Some((partition.clone(), *leaders.get(&partition)?))
    });
    let later = open_in(cluster, &suspects.collect()).await;
    found.omission = found.omission.or(later.omission);

    let start = |open: &OpenTransaction| (open.key(), open.producer.current_txn_start_offset);
    let still_open: BTreeSet<_> = later.transactions.iter().map(start).collect();
    found.transactions.retain(|open| still_open.contains(&start(open)));
    Ok(found)
}

impl OpenTransaction {
    fn key(&self) -> (i64, TopicPartition) {
        (self.producer.producer_id, self.partition.clone())
    }
}

/// Returns the producer ids and partitions of the transactions that coordinators have for these
/// producers.
async fn running(
    cluster: &Connection,
    open: &[OpenTransaction],
) -> Result<BTreeSet<(i64, TopicPartition)>, AdminError> {
    let filter = TransactionFilter {
        states: OPEN.map(str::to_string).to_vec(),
        producer_ids: open.iter().map(|open| open.producer.producer_id).collect(),
        longer_than: None,
    };
    let listed = transactions::list(cluster, filter).await?.into_result()?;

    let mut running = BTreeSet::new();
    for some in listed.chunks(TRANSACTIONS_AT_ONCE) {
        let each = some.iter().map(|(_, it)| transactions::describe(cluster, &it.transactional_id));
        for state in join_all(each).await {
            let state = state?;
            for (topic, partition) in transactions::partitions(&state) {
                running.insert((state.producer_id, TopicPartition::new(topic, partition)));
            }
        }
    }

    Ok(running)
}

/// Asks the leaders of partitions for their open transactions.
async fn open_in(cluster: &Connection, leaders: &BTreeMap<(String, i32), i32>) -> Found {
    let mut by_leader: BTreeMap<i32, Vec<&(String, i32)>> = BTreeMap::new();
    for (partition, leader) in leaders {
        by_leader.entry(*leader).or_default().push(partition);
    }

    let mut found = Found::default();
    for (leader, partitions) in by_leader {
        let mut pace = Pace::default();
        for some in partitions.chunks(PARTITIONS_AT_ONCE) {
            pace.next_request().await;
            let target = Target::Broker(BrokerId(leader));
            match cluster.send(target, request(some)).await {
                Ok(response) => found.add(response),
                Err(error) => {
                    found.omission.get_or_insert(error);
                    break;
                }
            }
        }
    }

    found
}

fn request(partitions: &[&(String, i32)]) -> DescribeProducersRequest {
    let topics = partitions.chunk_by(|a, b| a.0 == b.0).map(|same| TopicRequest {
        name: same[0].0.clone(),
        partition_indexes: same.iter().map(|(_, partition)| *partition).collect(),
    });

    DescribeProducersRequest { topics: topics.collect() }
}

impl Found {
    fn add(&mut self, response: DescribeProducersResponse) {
        for topic in response.topics {
            for part in topic.partitions {
                let partition = TopicPartition::new(topic.name.as_str(), part.partition_index);
                if let Err(cause) =
                    BrokerError::check(part.error_code, part.error_message.as_deref())
                {
                    self.omission.get_or_insert(AdminError::Producers { partition, cause });
                    continue;
                }

                let open = part
                    .active_producers
                    .into_iter()
                    .filter(|producer| producer.current_txn_start_offset >= 0)
                    .map(|producer| OpenTransaction { partition: partition.clone(), producer });

                self.transactions.extend(open);
                self.examined += 1;
            }
        }
    }
}
