//! The offsets that partitions have, wherever their replicas are: what the lag of groups needs.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use quipu_admin::connection::Connection;
use quipu_admin::offsets::{END, OffsetQuery, START, list_offsets};
use quipu_client::{Address, ClientSettings, TopicPartition};
use quipu_core::broker::metrics::PartitionMetrics;
use quipu_protocol::ids::BrokerId;
use quipu_transport::security::Security;
use tokio::task::JoinSet;

/// The longest wait for the leaders of partitions that are not on this broker.
const PATIENCE: Duration = Duration::from_secs(2);

/// The offsets from the log start offset to the high watermark, by topic and partition.
pub(super) type Ranges<'a> = BTreeMap<(&'a str, i32), Option<Range<i64>>>;

/// Returns the offsets that each of the wanted partitions has: those of an in-sync replica
/// here, or the leader's.
pub(super) async fn find<'a>(
    wanted: impl Iterator<Item = (&'a str, i32)>,
    partitions: &'a [PartitionMetrics],
    own: Option<&Address>,
) -> Ranges<'a> {
    let mut ranges: Ranges = wanted.map(|partition| (partition, None)).collect();

    let mut elsewhere: BTreeMap<BrokerId, Vec<TopicPartition>> = BTreeMap::new();
    for partition in partitions {
        let topic = partition.topic.name.as_str();
        let index = partition.index;
        let Some((range, leader)) = ranges.get_mut(&(topic, index)).zip(partition.leader) else {
            continue;
        };

        match partition.local.filter(|own| own.is_in_sync) {
            Some(own) => *range = Some(own.start.0..own.high.0),
            None => elsewhere.entry(leader).or_default().push(TopicPartition::new(topic, index)),
        }
    }

    if let Some(own) = own.filter(|_| !elsewhere.is_empty()) {
        let starts = ask_leaders(own, &elsewhere, START);
        let ends = ask_leaders(own, &elsewhere, END);
        let (starts, ends) = tokio::join!(starts, ends);

        for ((topic, index), range) in ranges.iter_mut().filter(|(_, range)| range.is_none()) {
            let partition = TopicPartition::new(*topic, *index);
            let found = starts.get(&partition).zip(ends.get(&partition));
            *range = found.map(|(start, end)| *start..*end);
        }
    }

    ranges
}

/// Asks all leaders at once for the offsets at a timestamp, so that a leader that is down hides
/// only its own partitions.
async fn ask_leaders(
    own: &Address,
    led: &BTreeMap<BrokerId, Vec<TopicPartition>>,
    timestamp: i64,
) -> BTreeMap<TopicPartition, i64> {
    let usual = ClientSettings::new(vec![own.clone()]);
    let settings =
        ClientSettings { client_id: "quipu-metrics".into(), auto_create_topics: false, ..usual };
    let (cluster, _events) = Connection::open(settings, Security::default(), PATIENCE);
    let mut requests = JoinSet::new();

    for (leader, partitions) in led {
        let cluster = cluster.clone();
        let queries: Vec<OffsetQuery> =
            partitions.iter().map(|partition| (partition.clone(), *leader, timestamp)).collect();
        requests.spawn(async move { list_offsets(&cluster, &queries).await.unwrap_or_default() });
    }

    let answers = requests.join_all().await.into_iter().flatten();
    answers
        .filter_map(|(partition, found)| Some((partition, found.ok().filter(|at| *at >= 0)?)))
        .collect()
}
