//! The offsets and sizes of some partitions. All brokers are asked at once, and what one does not
//! report in time is left out.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::join_all;
use quipu_admin::connection::Connection;
use quipu_admin::log_sizes::log_dirs;
use quipu_admin::offsets::{END, EndOffset, Offsets, START, list_at};
use quipu_client::TopicPartition;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::metadata::{MetadataResponsePartition, MetadataResponseTopic};

use crate::cluster::catalog::name_of;
use crate::error::ConsoleError;

/// The most partitions that one page asks about.
pub(crate) const MAX_MEASURED: usize = 5_000;

/// A partition, and the broker that is asked about it.
pub(crate) type Placed = (TopicPartition, i32);

/// A number for each partition.
pub(crate) type Figures = BTreeMap<TopicPartition, i64>;

/// The offsets that each broker has reported.
pub(crate) type Answers = BTreeMap<i32, Result<Offsets, ConsoleError>>;

/// The logs of partitions at their leaders.
#[derive(Default)]
pub(crate) struct Logs {
    pub(crate) starts: Figures,
    pub(crate) ends: Figures,
    pub(crate) bytes: Figures,
    /// The leaders that have not answered.
    pub(crate) silent: BTreeSet<i32>,
}

/// Returns those of a topic's partitions that have a leader, with it.
pub(crate) fn at_leaders(
    topic: &MetadataResponseTopic,
    partitions: &[MetadataResponsePartition],
) -> Vec<Placed> {
    let name: Arc<str> = name_of(topic).into();
    let led = partitions.iter().filter(|partition| partition.leader_id >= 0);

    led.map(|it| (TopicPartition::new(name.clone(), it.partition_index), it.leader_id)).collect()
}

/// Returns the partitions of as many whole topics as one page asks about.
pub(crate) fn measured<'a>(topics: impl Iterator<Item = &'a MetadataResponseTopic>) -> Vec<Placed> {
    let mut placed = Vec::new();
    for topic in topics {
        if placed.len() + topic.partitions.len() <= MAX_MEASURED {
            placed.extend(at_leaders(topic, &topic.partitions));
        }
    }

    placed
}

/// Requests offsets. Returns the answer of each broker.
pub(crate) async fn by_broker(
    connection: &Connection,
    placed: &[Placed],
    timestamp: i64,
    end: EndOffset,
) -> Answers {
    let mut asked: BTreeMap<i32, Vec<(&TopicPartition, i64)>> = BTreeMap::new();
    for (partition, broker) in placed {
        asked.entry(*broker).or_default().push((partition, timestamp));
    }

    let answers = asked.iter().map(|(broker, parts)| async move {
        let offsets = list_at(connection, BrokerId(*broker), parts, end).await;
        (*broker, offsets.map_err(ConsoleError::from))
    });
    join_all(answers).await.into_iter().collect()
}

/// Requests offsets from leaders. Returns those that are known.
pub(crate) async fn known(connection: &Connection, placed: &[Placed], timestamp: i64) -> Figures {
    figures(by_broker(connection, placed, timestamp, EndOffset::HighWatermark).await)
}

/// Returns the brokers that have not answered.
pub(crate) fn silent(answers: &Answers) -> BTreeSet<i32> {
    answers.iter().filter(|(_, answer)| answer.is_err()).map(|(broker, _)| *broker).collect()
}

fn figures(answers: Answers) -> Figures {
    let offsets = answers.into_values().flatten().flatten();

    offsets.filter_map(|(partition, offset)| Some((partition, offset.ok()?))).collect()
}

impl Logs {
    pub(crate) async fn measure(connection: &Connection, placed: &[Placed]) -> Logs {
        let (starts, ends, bytes) = tokio::join!(
            known(connection, placed, START),
            by_broker(connection, placed, END, EndOffset::HighWatermark),
            sizes(connection, placed)
        );
        Logs { starts, silent: silent(&ends), ends: figures(ends), bytes }
    }

    /// Returns the number of offsets in a partition. Compaction and transactions leave some unused.
    pub(crate) fn records(&self, partition: &TopicPartition) -> Option<i64> {
        Some(self.ends.get(partition)?.saturating_sub(*self.starts.get(partition)?).max(0))
    }
}

/// Returns a figure of each partition of a topic, or `None` unless all are known.
pub(crate) fn of_all(
    topic: &MetadataResponseTopic,
    figure: impl Fn(&TopicPartition) -> Option<i64>,
) -> Option<Vec<i64>> {
    let name: Arc<str> = name_of(topic).into();
    let of = |it: &MetadataResponsePartition| TopicPartition::new(name.clone(), it.partition_index);

    topic.partitions.iter().map(|partition| figure(&of(partition))).collect()
}

/// Returns the sum of a figure over a topic, or `None` unless it is known for all partitions.
pub(crate) fn total(topic: &MetadataResponseTopic, figures: &Figures) -> Option<i64> {
    let all = of_all(topic, |partition| figures.get(partition).copied())?;
    Some(all.into_iter().fold(0, i64::saturating_add))
}

async fn sizes(connection: &Connection, placed: &[Placed]) -> Figures {
    let mut asked: BTreeMap<i32, BTreeSet<(String, i32)>> = BTreeMap::new();
    for (of, broker) in placed {
        asked.entry(*broker).or_default().insert((of.topic.to_string(), of.partition));
    }

    let answers = asked.iter().map(|(broker, parts)| log_dirs(connection, *broker, parts));
    let dirs = join_all(answers).await.into_iter().flatten().flatten();

    let mut sizes = Figures::new();
    for topic in dirs.flat_map(|dir| dir.topics) {
        for part in topic.partitions.iter().filter(|part| !part.is_future_key) {
            let partition = TopicPartition::new(topic.name.as_str(), part.partition_index);
            sizes.insert(partition, part.partition_size);
        }
    }

    sizes
}
