//! The metrics of topics and partitions, with the names of the JMX exporter and of kafka_exporter.

use quipu_core::broker::metrics::{PartitionMetrics, Summary};
use quipu_net::monitor::Monitor;
use quipu_net::request_metrics::Fetched;
use quipu_protocol::ids::TopicId;

use super::exposition::{Page, label};

/// The counters of a topic's traffic.
const TRAFFIC: [(&str, &str); 7] = [
    ("messagesin", "Records that producers have appended."),
    ("bytesin", "Bytes that producers have appended."),
    ("totalproducerequests", "Batches that were appended or refused."),
    ("failedproducerequests", "Batches that were refused."),
    ("bytesout", "Bytes of records that consumers were sent."),
    ("totalfetchrequests", "Partitions in fetch responses."),
    ("failedfetchrequests", "Partitions in fetch responses with an error."),
];

pub(super) fn write_topics(
    page: &mut Page,
    node: &Monitor,
    summary: &Summary,
    partitions: &[PartitionMetrics],
) {
    let topics = || partitions.chunk_by(|a, b| a.topic.name == b.topic.name);
    let mut fetched = node.stats().by_api.fetched();
    let mut rows = Vec::new();

    for topic in topics().map(|partitions| &partitions[0].topic) {
        let keys = [(topic.name.clone(), TopicId::ZERO), (String::new(), topic.id)];
        let out = keys.map(|key| fetched.remove(&key).unwrap_or_default());
        let sum = |field: fn(&Fetched) -> u64| out.iter().map(field).sum();
        let p = topic.produced;
        let values = [
            p.records,
            p.bytes,
            p.batches + p.refused,
            p.refused,
            sum(|f| f.bytes),
            sum(|f| f.partitions),
            sum(|f| f.failed),
        ];

        if values != [0; TRAFFIC.len()] {
            rows.push((label("topic", &topic.name), values));
        }
    }

    fetched.keys().for_each(|deleted| node.stats().by_api.forget(deleted));
    for (at, (name, help)) in TRAFFIC.into_iter().enumerate() {
        let series = rows.iter().map(|(labels, values)| (labels, values[at]));
        page.counter(&format!("kafka_server_brokertopicmetrics_{name}_total"), help).each(series);
    }

    let counts = topics()
        .filter(|_| summary.is_controller())
        .map(|all| (label("topic", &all[0].topic.name), all.len()));
    page.gauge("kafka_topic_partitions", "Partitions of a topic.").each(counts);
}

/// Writes the logs on this broker. The state of a partition is written once in a cluster: by its
/// leader, or without one by the active controller.
pub(super) fn write_partitions(
    page: &mut Page,
    summary: &Summary,
    partitions: &[PartitionMetrics],
) {
    let reports = |p: &PartitionMetrics| {
        p.leader.map_or(summary.is_controller(), |leader| leader == summary.id)
    };
    let labels = |p: &PartitionMetrics| {
        format!("{},partition=\"{}\"", label("topic", &p.topic.name), p.index)
    };
    let rows: Vec<_> = partitions
        .iter()
        .filter(|p| p.local.is_some() || reports(p))
        .map(|p| (labels(p), p))
        .collect();

    let logs = || rows.iter().filter_map(|(labels, p)| Some((labels, p.local?)));
    page.gauge("kafka_log_log_size", "Bytes of a replica.")
        .each(logs().map(|(of, log)| (of, log.bytes)));

    let mut gauge = |name: &str, help, value: fn(&PartitionMetrics) -> Option<i64>| {
        let reported = rows.iter().filter(|(_, p)| reports(p));
        page.gauge(&format!("kafka_{name}"), help)
            .each(reported.filter_map(|(labels, p)| Some((labels, value(p)?))));
    };

    gauge("topic_partition_current_offset", "The high watermark.", |p| {
        Some(p.leader.and(p.local)?.high.0)
    });
    gauge("topic_partition_oldest_offset", "The log start offset.", |p| {
        Some(p.leader.and(p.local)?.start.0)
    });
    gauge("topic_partition_leader", "The leader, or -1.", |p| {
        Some(p.leader.map_or(-1, |id| id.0.into()))
    });
    gauge("topic_partition_replicas", "Replicas.", |p| Some(p.replicas as i64));
    gauge("topic_partition_in_sync_replica", "In-sync replicas.", |p| Some(p.in_sync as i64));
    gauge("topic_partition_under_replicated_partition", "1 if a replica is out of sync.", |p| {
        Some(p.is_under_replicated().into())
    });
    gauge("topic_partition_leader_is_preferred", "1 if the first replica leads.", |p| {
        Some(p.has_preferred_leader.into())
    });
    gauge("cluster_partition_underminisr", "1 if acks=all is refused.", |p| {
        Some((p.spare_replicas() < 0).into())
    });
    gauge("cluster_partition_atminisr", "1 if it can lose no replica.", |p| {
        Some((p.spare_replicas() == 0).into())
    });
    gauge("cluster_partition_replicascount", "Replicas.", |p| Some(p.replicas as i64));
    page.gauge("kafka_log_log_logendoffset", "The end of a replica.")
        .each(logs().map(|(of, log)| (of, log.end.0)));
}
