//! The offsets and the lag of the groups that this broker coordinates, with the names of
//! kafka_exporter.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use quipu_admin::connection::Connection;
use quipu_admin::offsets::{END, OffsetQuery, START, list_offsets};
use quipu_client::{Address, ClientSettings, TopicPartition};
use quipu_core::broker::metrics::PartitionMetrics;
use quipu_core::group::GroupOffsets;
use quipu_core::ids::{BrokerId, Offset};
use quipu_net::security::Security;
use tokio::task::JoinSet;

use super::exposition::{Page, label};

/// The longest wait for the leaders of partitions that are not on this broker.
const PATIENCE: Duration = Duration::from_secs(2);

/// A topic, a partition and the offset that a group has committed there.
type Committed = (String, i32, Offset);
/// The offsets from the log start offset to the high watermark, by topic and partition.
type Ranges<'a> = BTreeMap<(&'a str, i32), Option<Range<i64>>>;

/// Writes the metrics. A lag that is not known is left out, and so is a sum that would lack it.
pub(super) async fn write(
    page: &mut Page,
    groups: &[GroupOffsets],
    partitions: &[PartitionMetrics],
    own: Option<&Address>,
) {
    let ranges = ranges(groups, partitions, own).await;
    let members = groups.iter().map(|group| (label("consumergroup", &group.id), group.members));
    page.gauge("kafka_consumergroup_members", "Members of a group.").each(members);

    // Deleted records are no lag: the group will never read them.
    let lag = |(topic, index, offset): &Committed| {
        let range = ranges[&(topic.as_str(), *index)].as_ref()?;
        Some((range.end - offset.0.max(range.start)).max(0))
    };
    write_offsets(
        page,
        groups,
        "kafka_consumergroup_lag",
        "Records after the committed offset that are not deleted.",
        lag,
    );

    write_offsets(
        page,
        groups,
        "kafka_consumergroup_current_offset",
        "The committed offset.",
        |(.., at)| Some(at.0),
    );
}

/// Writes a value for each committed offset, after their sums by topic.
fn write_offsets(
    page: &mut Page,
    groups: &[GroupOffsets],
    name: &str,
    help: &str,
    value: impl Fn(&Committed) -> Option<i64>,
) {
    let topics = || {
        groups.iter().flat_map(|group| {
            group.offsets.chunk_by(|a, b| a.0 == b.0).map(|of_topic| {
                let labels = format!(
                    "{},{}",
                    label("consumergroup", &group.id),
                    label("topic", &of_topic[0].0)
                );
                (labels, of_topic.iter().filter(|(.., offset)| offset.0 >= 0))
            })
        })
    };

    let sums = topics().filter_map(|(labels, all)| {
        Some((labels, all.map(|one| value(one).map(i128::from)).sum::<Option<i128>>()?))
    });
    page.gauge(&format!("{name}_sum"), "The sum over the partitions of a topic.").each(sums);

    let mut family = page.gauge(name, help);
    for (labels, all) in topics() {
        family.each(
            all.filter_map(|one| Some((format!("{labels},partition=\"{}\"", one.1), value(one)?))),
        );
    }
}

/// Returns the offsets that each partition with a committed offset has: those of an in-sync replica
/// here, or the leader's.
async fn ranges<'a>(
    groups: &'a [GroupOffsets],
    partitions: &'a [PartitionMetrics],
    own: Option<&Address>,
) -> Ranges<'a> {
    let mut ranges: Ranges = groups
        .iter()
        .flat_map(|group| &group.offsets)
        .map(|(topic, index, _)| ((topic.as_str(), *index), None))
        .collect();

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
