//! The lag and the dead letters of the share groups whose state this broker stores.

use std::collections::BTreeMap;
use std::ops::Range;

use quipu_coordinators::share::coordinator::ShareProgress;
use quipu_core::broker::metrics::{PartitionMetrics, Summary};
use quipu_protocol::ids::TopicId;

use super::exposition::{Page, label};
use super::offset_ranges::Ranges;

/// A share group in a partition.
pub(super) struct SharePartition<'a> {
    group: &'a str,
    pub(super) topic: &'a str,
    pub(super) index: i32,
    progress: &'a ShareProgress,
}

/// Gives the partitions their topics' names. Those in which a group has not begun are left out.
pub(super) fn named<'a>(
    all: &'a [ShareProgress],
    partitions: &'a [PartitionMetrics],
) -> Vec<SharePartition<'a>> {
    let names: BTreeMap<TopicId, &str> =
        partitions.iter().map(|partition| (partition.topic.id, &*partition.topic.name)).collect();

    let begun = all.iter().filter(|progress| progress.start >= 0).filter_map(|progress| {
        let (group, log) = &progress.of;
        let topic = names.get(&log.topic)?;

        Some(SharePartition { group, topic, index: log.partition, progress })
    });

    begun.collect()
}

/// Writes what this broker has done as a leader.
pub(super) fn write_totals(page: &mut Page, summary: &Summary) {
    page.counter("quipu_dead_letters_total", "Dead letters written for share groups.")
        .one(summary.dead_letters);
    page.counter("quipu_dead_letter_failures_total", "Failed tries to write dead letters.")
        .one(summary.dead_letter_failures);
}

/// Writes the metrics of the groups. A lag that is not known is left out, and so is a sum that
/// would lack it.
pub(super) fn write(page: &mut Page, all: &[SharePartition<'_>], ranges: &Ranges<'_>) {
    let lag_of = |one: &SharePartition<'_>| {
        Some(lag(one.progress, ranges.get(&(one.topic, one.index))?.as_ref()?))
    };
    let topic_labels = |one: &SharePartition<'_>| {
        format!("{},{}", label("group", one.group), label("topic", one.topic))
    };
    let labels =
        |one: &SharePartition<'_>| format!("{},partition=\"{}\"", topic_labels(one), one.index);

    let waiting = all.chunk_by(|a, b| a.group == b.group).map(|of_group| {
        let records: i64 = of_group.iter().map(|one| one.progress.archiving).sum();
        (label("group", of_group[0].group), records)
    });
    page.gauge(
        "quipu_share_group_dead_letters_waiting",
        "Records that wait for the dead-letter topic.",
    )
    .each(waiting);

    let topics = all.chunk_by(|a, b| a.group == b.group && a.topic == b.topic);
    let sums = topics.filter_map(|of_topic| {
        let lags = of_topic.iter().map(|one| lag_of(one).map(i128::from));
        Some((topic_labels(&of_topic[0]), lags.sum::<Option<i128>>()?))
    });
    page.gauge("quipu_share_group_lag_sum", "The sum over the partitions of a topic.").each(sums);

    page.gauge("quipu_share_group_lag", "Records that are neither finished nor deleted.")
        .each(all.iter().filter_map(|one| Some((labels(one), lag_of(one)?))));
    page.gauge("quipu_share_group_start_offset", "The first unfinished offset.")
        .each(all.iter().map(|one| (labels(one), one.progress.start)));
}

/// Returns a group's lag in a log that has these offsets.
fn lag(progress: &ShareProgress, log: &Range<i64>) -> i64 {
    (log.end - progress.finished.max(log.start)).max(0)
}
