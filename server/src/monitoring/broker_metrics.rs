//! The metrics of the broker as a whole. Names that begin with `kafka_` are those that the JMX
//! exporter gives Kafka's.

use std::time::{Duration, Instant};

use quipu_core::broker::metrics::{PartitionMetrics, Summary};
use quipu_net::monitor::Monitor;
use quipu_protocol::wire::ApiKey;
use quipu_transport::histogram::Durations;
use rustix::time::{ClockId, clock_gettime};

use super::exposition::{Page, label};

/// Quantiles of request times cover between one and two of these windows.
const WINDOW: Duration = Duration::from_secs(60);
const QUANTILES: [(&str, f64); 6] = [
    ("0.50", 0.5),
    ("0.75", 0.75),
    ("0.95", 0.95),
    ("0.98", 0.98),
    ("0.99", 0.99),
    ("0.999", 0.999),
];

pub(super) fn write(
    page: &mut Page,
    node: &Monitor,
    summary: &Summary,
    partitions: &[PartitionMetrics],
) {
    replica_manager(page, summary, partitions);
    controller(page, summary, partitions);
    quorum(page, summary);
    network(page, node);
    resources(page, node, summary);
    stored_records(page, summary);
}

fn stored_records(page: &mut Page, summary: &Summary) {
    page.gauge("quipu_set_aside_bytes", "Records that wait for an operator's decision.")
        .one(summary.set_aside_bytes);
    page.counter("quipu_damage_found_total", "Times that a replicated log was found damaged.")
        .one(summary.damage_count);

    let scrub = summary.scrub;
    page.counter("quipu_scrub_bytes_total", "Bytes read to find damage.").one(scrub.bytes);
    page.gauge("quipu_scrub_remaining_bytes", "Bytes that this pass has yet to read.")
        .one(scrub.bytes_left);
    page.gauge("quipu_scrub_completed_timestamp_seconds", "When all replicas were last read.")
        .one(scrub.completed.map_or(0, |at| at.0 / 1_000));
}

fn replica_manager(page: &mut Page, summary: &Summary, partitions: &[PartitionMetrics]) {
    let led = || partitions.iter().filter(|p| p.leader == Some(summary.id));
    let own = || partitions.iter().filter_map(|p| p.local);
    let mut gauge = |name, help, count: usize| {
        page.gauge(&format!("kafka_server_replicamanager_{name}"), help).one(count)
    };

    gauge("leadercount", "Partitions led here.", led().count());
    gauge("partitioncount", "Replicas on this broker.", own().count());
    gauge(
        "offlinereplicacount",
        "Replicas here that are offline.",
        own().filter(|r| r.is_offline).count(),
    );

    let count = led().filter(|p| p.is_under_replicated()).count();
    gauge("underreplicatedpartitions", "Partitions led here with a replica out of sync.", count);
    let count = led().filter(|p| p.spare_replicas() < 0).count();
    gauge("underminisrpartitioncount", "Partitions led here that refuse acks=all.", count);

    let count = led().filter(|p| p.spare_replicas() == 0).count();
    gauge("atminisrpartitioncount", "Partitions led here that can lose no replica.", count);
    let changes = summary.changes;
    page.counter("kafka_server_replicamanager_isrshrinks_total", "Times that an ISR shrank.")
        .one(changes.isr_shrinks);
    page.counter("kafka_server_replicamanager_isrexpands_total", "Times that an ISR grew.")
        .one(changes.isr_expands);
    page.counter(
        "kafka_controller_controllerstats_uncleanleaderelections_total",
        "Unclean elections won.",
    )
    .one(changes.unclean_elections);
}

/// Writes the figures of the cluster. All nodes but the active controller report 0, so that sums
/// are right.
fn controller(page: &mut Page, summary: &Summary, partitions: &[PartitionMetrics]) {
    let count = |test: fn(&&PartitionMetrics) -> bool| partitions.iter().filter(test).count();
    let displaced = count(|p| !p.has_preferred_leader);
    for (name, help, value) in [
        ("activecontrollercount", "1 on the active controller.", 1),
        ("activebrokercount", "Brokers that are not fenced.", summary.active_brokers),
        ("fencedbrokercount", "Fenced brokers.", summary.fenced_brokers),
        ("globaltopiccount", "Topics of the cluster.", count(|p| p.index == 0)),
        ("globalpartitioncount", "Partitions of the cluster.", partitions.len()),
        ("offlinepartitionscount", "Partitions without a leader.", count(|p| p.leader.is_none())),
        ("preferredreplicaimbalancecount", "Partitions not led by their first replica.", displaced),
    ] {
        let value = if summary.is_controller() { value } else { 0 };
        page.gauge(&format!("kafka_controller_kafkacontroller_{name}"), help).one(value);
    }

    page.gauge("kafka_brokers", "Brokers that are not fenced.")
        .each(summary.is_controller().then_some(("", summary.active_brokers)));
}

fn quorum(page: &mut Page, summary: &Summary) {
    let leader = summary.quorum.and_then(|quorum| quorum.leader).map_or(-1, |id| id.0);
    let epoch = summary.quorum.map_or(0, |quorum| quorum.epoch.0);
    for (name, help, value) in [
        ("current_leader", "The leader of the metadata quorum, or -1.", i64::from(leader)),
        ("current_epoch", "The epoch of the metadata quorum.", i64::from(epoch)),
        ("high_watermark", "The high watermark of the metadata log.", summary.metadata.0.0),
        ("log_end_offset", "The end of the metadata log.", summary.metadata.1.0),
    ] {
        page.gauge(&format!("kafka_server_raftmetrics_{name}"), help).one(value);
    }
}

fn network(page: &mut Page, node: &Monitor) {
    let clients = node.stats().counts();
    let peers = node.peer_counts();
    page.gauge(
        "kafka_server_socket_server_metrics_connection_count",
        "Open connections of clients.",
    )
    .one(clients.connections_open);

    for (name, help, value) in [
        ("connections_refused", "Connections refused at a limit.", clients.connections_refused),
        (
            "connections_cut",
            "Connections closed for a fault of the client.",
            clients.connections_cut,
        ),
        ("logins_failed", "TLS handshakes and SASL logins that failed.", clients.logins_failed),
        ("connections_throttled", "How often a quota has muted a connection.", clients.throttled),
        ("peer_received_bytes", "Bytes from other brokers.", peers.bytes_in),
        ("peer_sent_bytes", "Bytes to other brokers.", peers.bytes_out),
        (
            "peer_dropped_messages",
            "Messages that could not be sent to other brokers.",
            peers.dropped,
        ),
        (
            "disk_reads",
            "Reads of records that were not in the broker's memory.",
            clients.disk_reads,
        ),
    ] {
        page.counter(&format!("quipu_{name}_total"), help).one(value);
    }
}

fn resources(page: &mut Page, node: &Monitor, summary: &Summary) {
    let build = format!("version=\"{}\",node=\"{}\"", env!("CARGO_PKG_VERSION"), summary.id);
    page.gauge("quipu_build_info", "The release and the node id.").each([(build, 1)]);
    page.family(
        "quipu_sync_duration_seconds",
        "histogram",
        "Time to make a round of writes durable.",
    )
    .durations("", &node.stats().syncs.read());

    let volume = Some(summary.disk).filter(|(_, size)| *size > 0);
    page.gauge("quipu_disk_free_bytes", "Free space on the volume.")
        .each(volume.map(|(free, _)| ("", free)));
    page.gauge("quipu_disk_size_bytes", "Size of the volume.")
        .each(volume.map(|(_, size)| ("", size)));
    page.gauge("quipu_disk_stalled", "1 while the disk needs longer than quipu.disk.timeout.ms.")
        .one(u8::from(summary.is_disk_stalled));
    page.gauge("quipu_offline_log_dirs", "Log directories that have failed or are missing.")
        .one(summary.offline_dirs.len());
    page.gauge("quipu_failing_logs", "Logs that cannot be read or written.")
        .one(summary.failing_logs);
    page.gauge("quipu_hot_tail_bytes", "Memory of the newest records.").one(summary.tail_bytes);
    page.gauge("quipu_queued_request_bytes", "Memory of unanswered requests.")
        .one(node.queued_bytes());
    page.gauge("process_resident_memory_bytes", "Resident memory.")
        .each(resident_bytes().map(|bytes| ("", bytes)));

    let cpu = clock_gettime(ClockId::ProcessCPUTime);
    page.counter("process_cpu_seconds_total", "CPU time.")
        .one(cpu.tv_sec as f64 + cpu.tv_nsec as f64 / 1e9);
}

fn resident_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    status.split_once("VmRSS:")?.1.split_whitespace().next()?.parse().ok().map(|kib: u64| kib << 10)
}

/// The request times at the beginnings of the last two windows.
pub(super) struct RecentRequests {
    older: Vec<(ApiKey, Durations)>,
    newer: Vec<(ApiKey, Durations)>,
    since: Instant,
}

impl RecentRequests {
    pub(super) fn new(node: &Monitor) -> RecentRequests {
        let now = node.stats().by_api.durations();
        RecentRequests { older: now.clone(), newer: now, since: Instant::now() }
    }

    /// Begins the next window when it is due.
    pub(super) fn advance(&mut self, node: &Monitor) {
        if self.since.elapsed() >= WINDOW {
            *self = RecentRequests {
                older: std::mem::take(&mut self.newer),
                ..RecentRequests::new(node)
            };
        }
    }

    /// Writes the metrics of the APIs that were used.
    pub(super) fn write(&self, page: &mut Page, node: &Monitor) {
        // Kafka tells the fetches of consumers from those of followers. Followers do not use this
        // API here.
        let named = |key: ApiKey| {
            label("request", if key == ApiKey::Fetch { "FetchConsumer" } else { key.name() })
        };
        let all = node.stats().by_api.durations().into_iter().zip(&self.older);
        let used: Vec<_> = all
            .filter(|((_, now), _)| now.count() > 0)
            .map(|((key, now), (_, older))| (named(key), now, older))
            .collect();

        page.counter("kafka_network_requestmetrics_requests_total", "Requests of clients.")
            .each(used.iter().map(|(labels, now, _)| (labels, now.count())));
        let mut times = page.family(
            "kafka_network_requestmetrics_totaltimems",
            "summary",
            "Recent request times in ms.",
        );

        for (labels, now, older) in &used {
            times.each(QUANTILES.map(|(text, q)| {
                (format!("{labels},quantile=\"{text}\""), now.quantile_us(older, q).round() / 1e3)
            }));
            times.series("_sum", labels, now.sum_us as f64 / 1e3);
            times.series("_count", labels, now.count());
        }

        let mut times = page.family(
            "quipu_request_duration_seconds",
            "histogram",
            "Time from a request to its response.",
        );

        used.iter().for_each(|(labels, now, _)| times.durations(labels, now));
    }
}
