//! The metrics that clients push (KIP-714), with the names that OpenTelemetry gives them in
//! Prometheus.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_core::broker::metrics::ClientPush;
use quipu_protocol::wire::otlp::Series;

use super::exposition::{Page, label};

/// The beginning of the names of all standard metrics of clients.
const STANDARD: &str = "org_apache_kafka_";
/// Other names get this prefix, so that no client can add series to the broker's own metrics.
const OTHER: &str = "kafka_client_";

/// The series of one name, from all clients.
struct Metric {
    /// Whether all clients say that it is a counter.
    is_counter: bool,
    /// The values by their labels. Prometheus refuses a page that has a series twice.
    values: BTreeMap<String, f64>,
}

/// Writes the figures about all pushes.
pub(super) fn write_totals(page: &mut Page, pushes: &[Arc<ClientPush>], refused: u64) {
    page.gauge("quipu_client_metrics_clients", "Clients whose metrics this broker has.")
        .one(pushes.len());
    page.gauge("quipu_client_metrics_dropped_series", "Series of clients that are beyond a limit.")
        .one(pushes.iter().map(|push| push.left_out()).sum::<usize>());
    page.counter(
        "quipu_client_metrics_refused_total",
        "Pushes that were invalid or too large, or found no room.",
    )
    .one(refused);
}

/// Writes the series of all clients.
pub(super) fn write_series(page: &mut Page, pushes: &[Arc<ClientPush>]) {
    let mut info = page.gauge("quipu_client_info", "A client that pushes its metrics.");
    info.each(pushes.iter().map(|push| {
        let (name, version) = push.software.split_once(' ').unwrap_or_default();
        let labels = [
            label("client_id", &push.client_id),
            label("client_instance_id", &push.instance()),
            label("client_software_name", name),
            label("client_software_version", version),
            label("client_source_address", &push.address),
        ];

        (labels.join(","), 1)
    }));

    let mut metrics: BTreeMap<String, Metric> = BTreeMap::new();
    for push in pushes {
        let instance = push.instance();
        for series in push.series() {
            let new = Metric { is_counter: true, values: BTreeMap::new() };
            let metric = metrics.entry(metric_name(&series.name)).or_insert(new);

            metric.is_counter &= series.is_counter;
            metric.values.insert(labels(series, &push.client_id, &instance), series.value);
        }
    }

    for (name, Metric { is_counter, values }) in metrics {
        if page.is_full() {
            page.count_dropped(values.len());
            continue;
        }

        let kind = if is_counter { "counter" } else { "gauge" };
        let values = values.into_iter().map(|(labels, value)| (labels, number(value)));
        page.family(&name, kind, "A metric of clients.").each(values);
    }
}

fn metric_name(name: &str) -> String {
    let name = identifier(name);
    if name.starts_with(STANDARD) { name } else { format!("{OTHER}{name}") }
}

/// Returns the labels of a series, each name once. The client cannot replace the two that identify
/// it. Prometheus takes an empty label for a missing one.
fn labels(series: &Series, client_id: &str, instance: &str) -> String {
    let own = series.labels.iter().map(|(name, value)| (label_name(name), value.as_str()));
    let identity = [("client_id".into(), client_id), ("client_instance_id".into(), instance)];
    let by_name: BTreeMap<String, &str> = own.chain(identity).collect();

    let set = by_name.iter().filter(|(_, value)| !value.is_empty());
    set.map(|(name, value)| label(name, value)).collect::<Vec<_>>().join(",")
}

/// Returns a name that begins with a letter. Prometheus reserves those that begin with `__`.
fn label_name(name: &str) -> String {
    let name = identifier(name);
    if name.starts_with(|c: char| c.is_ascii_alphabetic()) { name } else { format!("key_{name}") }
}

fn identifier(name: &str) -> String {
    name.replace(|c: char| !c.is_ascii_alphanumeric(), "_")
}

/// Returns a value as Prometheus spells it, with an exponent if it is very large or small.
fn number(value: f64) -> String {
    match value {
        f64::INFINITY => "+Inf".into(),
        f64::NEG_INFINITY => "-Inf".into(),
        _ => format!("{value:?}").trim_end_matches(".0").into(),
    }
}

#[test]
fn client_cannot_break_the_page_or_pose_as_another() {
    assert_eq!(metric_name("org.apache.kafka.producer.x"), "org_apache_kafka_producer_x");
    assert_eq!(metric_name("quipu_ready 0\n"), "kafka_client_quipu_ready_0_");

    let pairs = [("client.id", "other"), ("__name__", "up"), ("1", "a\"\n"), ("rack", "")];
    let pairs = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let series = Series { name: String::new(), is_counter: false, labels: pairs, value: 0.0 };
    assert_eq!(
        labels(&series, "me", "i"),
        r#"client_id="me",client_instance_id="i",key_1="a\"\n",key___name__="up""#
    );

    let values = [100.0, 0.5, 1e300, f64::NAN, f64::INFINITY];
    assert_eq!(values.map(number), ["100", "0.5", "1e300", "NaN", "+Inf"]);
}
