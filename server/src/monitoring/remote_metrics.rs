//! The metrics of the remote storage, under the names that the JMX exporter gives Kafka's.

use quipu_core::broker::metrics::{PartitionMetrics, RemoteMetrics, Summary};

use super::exposition::{Page, label};

const PREFIX: &str = "kafka_server_brokertopicmetrics_remote";

/// Writes the broker's counters, and for each topic the sums over the partitions that it leads.
pub(super) fn write(page: &mut Page, summary: &Summary, partitions: &[PartitionMetrics]) {
    let Some(counts) = summary.remote else { return };

    for (name, help, count) in [
        ("copyrequests", "Uploads of records.", counts.copies),
        ("copybytes", "Bytes that were uploaded.", counts.copy_bytes),
        ("copyerrors", "Failed uploads.", counts.copy_errors),
        ("fetchrequests", "Downloads for clients.", counts.fetches),
        ("fetchbytes", "Bytes that were downloaded.", counts.fetch_bytes),
        ("fetcherrors", "Failed downloads.", counts.fetch_errors),
        ("deleterequests", "Rounds of deleting objects.", counts.deletes),
        ("deleteerrors", "Failed rounds of deleting.", counts.delete_errors),
    ] {
        page.counter(&format!("{PREFIX}{name}_total"), help).one(count);
    }
    page.gauge("quipu_remote_problems", "Problems of the remote storage.")
        .one(summary.remote_problems.len());

    let led = |it: &PartitionMetrics| it.local.filter(|_| it.leader == Some(summary.id))?.remote;
    let mut gauge = |name: &str, help, value: fn(RemoteMetrics) -> u64| {
        let topics = partitions.chunk_by(|one, next| one.topic.id == next.topic.id);
        let sums = topics.filter_map(|topic| {
            let sum = topic.iter().filter_map(led).map(value).reduce(|sum, next| sum + next)?;
            Some((label("topic", &topic[0].topic.name), sum))
        });

        page.gauge(&format!("{PREFIX}{name}"), help).each(sums);
    };

    gauge("logsizebytes", "Bytes in the remote storage.", |it| it.bytes);
    gauge("logmetadatacount", "Objects in the remote storage.", |it| it.objects);
    gauge("copylagbytes", "Bytes of closed segments that wait for upload.", |it| it.lag_bytes);
    gauge("copylagsegments", "Closed segments that wait for upload.", |it| it.lag_segments);
}
